// Every text of the console in English and Chinese, and the formats of numbers and times.
// Reasons and errors that the server words stay in English, so that they can be found in its log.

export const TEXTS = {
  overview: ['Overview', '概览'],
  sessions: ['Sessions', '会话'],
  tree: ['Tree', '节点树'],
  quotas: ['Quotas', '配额'],
  causes: ['Requests', '请求'],
  server: ['Server', '服务器'],
  views: ['Views', '视图'],
  otherLanguage: ['中文', 'English'],
  theme: ['Switch between dark and light themes', '切换深色与浅色'],
  keys: ['Keyboard shortcuts', '键盘快捷键'],
  keyViews: ['Open a view', '打开视图'],
  keySearch: ['Search or filter', '搜索或筛选'],
  keyRows: ['Next and previous row', '下一行、上一行'],
  parent: ['Parent znode', '上级节点'],
  refresh: ['Refresh', '刷新'],
  close: ['Close', '关闭'],
  cancel: ['Cancel', '取消'],
  first: ['First page', '第一页'],
  previous: ['Previous page', '上一页'],
  next: ['Next page', '下一页'],
  range: ['{0}–{1} of {2}', '{0}–{1}，共 {2}'],
  loading: ['Loading…', '加载中…'],
  none: ['None', '无'],
  noMatch: ['No matches.', '没有匹配项。'],
  hidden: ['hidden by its ACL', '因 ACL 而隐藏'],
  hiddenClient: ['shown only to administrators', '仅对管理员显示'],
  old: ['stale', '已过时'],
  live: ['Live · {0}', '实时 · {0}'],
  oldSince: ['Last updated at {0}, {1} ago', '数据停留在 {0}（{1} 前）'],
  noAnswer: ['The server is not responding.', '服务器没有响应。'],
  denied: ['Permission denied.', '没有权限。'],
  closed: ['no permission', '无权限'],
  notFound: ['This item does not exist. It may have been deleted.', '不存在或已被删除。'],
  failed: ['The request failed.', '请求失败。'],
  unsure: ['The server did not respond. The change may or may not have been applied.', '没有响应：修改可能已生效，也可能未生效。'],

  login: ['Log in', '登录'],
  logout: ['Log out', '退出'],
  user: ['User', '用户名'],
  password: ['Password', '密码'],
  loginHint: ['Enter your user name and password. They are kept only in memory, so reloading the page logs you out.',
    '请输入用户名和密码。凭据只保存在内存中，刷新页面后即失效。'],
  certificate: ['Certificate', '证书'],
  wrongLogin: ['Wrong user or password. These credentials do not match any user or ACL.',
    '用户名或密码错误：没有任何用户或 ACL 与此身份匹配。'],

  serverN: ['Server {0}', '服务器 {0}'],
  theServer: ['The server', '服务器'],
  thisServer: ['This server', '本服务器'],
  connecting: ['Connecting…', '连接中…'],
  isSilent: ['{0} is not responding', '{0} 没有响应'],
  isSilentWhy: ['It is stopped, frozen or unreachable from this browser. Try the console on another member.',
    '它已停止、卡住，或与浏览器的网络中断。请打开其他成员的控制台。'],
  isNotReady: ['{0} is not ready', '{0} 尚未就绪'],
  needsLogin: ['Log in to see the status of this server', '登录后才能查看本服务器的状态'],
  noQuorum: ['No quorum: {0} can reach {1} of {2} voters and needs {3}',
    '未达法定人数：{0} 只能联系到 {2} 个投票成员中的 {1} 个，需要 {3} 个'],
  noLeader: ['{0} has no leader: an election is in progress', '{0} 没有领导者：正在选举'],
  noService: ['It is not serving clients.', '它无法为客户端提供服务。'],
  onlyReads: ['It is serving only reads, which may return stale data.', '它只处理读请求，数据可能已过时。'],
  checkFails: ['{0} is failing a health check: {1}', '{0} 未通过检查：{1}'],
  isMissing: ['{0} is missing: {1}', '{0} 失联：{1}'],
  isLooking: ['{0} is looking for a leader', '{0} 正在寻找领导者'],
  isSyncing: ['{0} is catching up with the leader', '{0} 正在与领导者同步'],
  hasBrokenLink: ['{0} has a broken link to another member', '{0} 与其他成员之间的连接不通'],
  remedy: ['What to do: {0}.', '处理方法：{0}。'],
  isLagging: ['{0} is lagging: {1}', '{0} 滞后：{1}'],
  slowDisk: ['{0} has a slow disk: a log sync takes {1} (p99)', '{0} 磁盘缓慢：日志落盘耗时 {1}（p99）'],
  slowWrites: ['{0} is responding slowly: a write takes {1} (p99)', '{0} 响应缓慢：写请求耗时 {1}（p99）'],
  lowMemory: ['{0} is using {1}% of its memory limit', '{0} 已使用内存上限的 {1}%'],
  warns: ['{0} has a warning', '{0} 有警告'],
  noMembers: ['The status of the other members is unknown', '无法获知其他成员的状态'],
  allUp: ['All {0} servers are up', '全部 {0} 台服务器运行正常'],
  aloneUp: ['The server is healthy', '服务器运行正常'],
  leads: ['{0} is the leader.', '{0} 是领导者。'],
  spare: ['{0} of {1} voters are up; a quorum needs {2}.', '{1} 个投票成员中有 {0} 个在线，法定人数为 {2}。'],
  noSpare: ['{0} of {1} voters are up; one more failure will cause an outage.',
    '{1} 个投票成员中有 {0} 个在线，再有一个故障集群就会停止服务。'],

  'state.standalone': ['Standalone', '单机'],
  'state.leader': ['Leader', '领导者'],
  'state.follower': ['Follower', '跟随者'],
  'state.observer': ['Observer', '观察者'],
  'state.looking': ['No leader', '选举中'],
  'state.read-only': ['Read-only', '只读'],
  'state.syncing': ['Syncing', '同步中'],
  'state.connected': ['Up', '在线'],
  'state.missing': ['Missing', '失联'],
  'cause.refused': ['connection refused', '连接被拒绝'],
  'cause.no_route': ['no route to host', '主机不可达'],
  'cause.no_name': ['host name not found', '主机名无法解析'],
  'cause.silent': ['not responding', '没有响应'],
  'cause.no_quorum': ['no quorum', '未达法定人数'],
  'cause.catching_up': ['catching up', '正在同步'],
  'cause.not_connected': ['not connected', '未连接'],
  'why.refused': ['The host is up, but the server process is not running.', '主机在线，但进程没有运行。'],
  'why.silent': ['The host is down or unreachable, or the server process is frozen.', '主机已宕机或网络中断，或者进程卡住。'],
  'check.loop': ['Event loop', '事件循环'],
  'check.log': ['Transaction log', '事务日志'],
  'check.started': ['Data loaded', '数据加载'],
  'check.history': ['History', '历史记录'],
  'check.repair': ['Repair status', '无需修复'],
  'check.tree': ['Data tree', '数据树'],
  'check.quorum': ['Quorum', '法定人数'],
  'check.disk': ['Disk space', '磁盘空间'],
  'check.running': ['Running', '运行状态'],
  ensemble: ['Ensemble', '集群'],
  seenBy: ['as seen by this server', '本服务器所见'],
  quorumAddress: ['Quorum address', '集群通信地址'],
  noVote: ['non-voting', '不参与投票'],
  inSync: ['in sync', '已同步'],
  behind: ['{0} transactions behind', '落后 {0} 个事务'],
  askLeader: ['see the leader for lag', '延迟只有领导者知道'],
  checks: ['Health checks', '健康检查'],
  znodes: ['Znodes', '节点'],
  connections: ['Connections', '连接'],
  watches: ['Watches', '监听'],
  ephemerals: ['Ephemerals', '临时节点'],
  data: ['Data', '数据'],
  memory: ['Memory', '内存'],
  limitOf: ['of {0}', '上限 {0}'],
  outstanding: ['Outstanding', '待处理'],
  uptime: ['Uptime', '运行时间'],
  throughput: ['Throughput', '吞吐量'],
  perSecond: ['requests per second', '每秒请求数'],
  traffic: ['Network: {0}/s in, {1}/s out', '网络：接收 {0}/s，发送 {1}/s'],
  latency: ['Latency', '延迟'],
  p99: ['99th percentile, ms', '第 99 百分位，毫秒'],
  percentiles: ['Recent latency', '最近几秒的延迟'],
  read: ['Reads', '读'],
  write: ['Writes', '写'],
  sync: ['Log sync', '日志落盘'],
  turn: ['Event loop iteration', '事件循环单轮'],

  session: ['Session', '会话'],
  address: ['Address', '地址'],
  timeout: ['Timeout', '超时'],
  requests: ['Requests', '请求数'],
  bytesIn: ['Bytes in', '接收字节'],
  bytesOut: ['Bytes out', '发送字节'],
  lastOp: ['Last request', '最近请求'],
  elsewhere: ['not connected here; opened on server', '未连接到本服务器；创建于服务器'],
  filterSessions: ['Filter by ID, address or login', '按 ID、地址或用户筛选'],
  pickSession: ['Select a session to see its ephemeral znodes and watches.', '选择一个会话，查看其临时节点和监听。'],
  notShown: ['{0} more are not shown.', '另有 {0} 项未显示。'],
  watchesHere: ['Watches are known only to the server that the client is connected to.',
    '监听只记录在客户端所连接的服务器上。'],
  'watch.data': ['data', '数据'],
  'watch.child': ['children', '子节点'],
  'watch.persistent': ['persistent', '持久'],
  'watch.recursive': ['recursive', '递归'],

  path: ['Path', '路径'],
  name: ['Name', '名称'],
  children: ['Children', '子节点'],
  find: ['Search, or go to /path', '搜索，或输入 /路径'],
  search: ['Search', '搜索'],
  found: ['Names containing “{0}”', '包含“{0}”的名称'],
  incomplete: ['There may be more results. Try a more specific search.', '可能还有更多结果，请输入更长的文本。'],
  filterChildren: ['Filter children', '筛选子节点'],
  'kind.persistent': ['persistent', '持久节点'],
  'kind.ephemeral': ['ephemeral', '临时节点'],
  'kind.container': ['container', '容器节点'],
  'kind.ttl': ['TTL', 'TTL 节点'],
  readAt: ['read at {0}', '读取于 {0}'],
  text: ['Text', '文本'],
  json: ['JSON', 'JSON'],
  hex: ['Hex', '十六进制'],
  download: ['Download', '下载'],
  noData: ['No data (null).', '没有数据（null）。'],
  emptyData: ['Empty (0 bytes).', '空（0 字节）。'],
  stat: ['Stat', '状态信息'],
  created: ['Created', '创建时间'],
  modified: ['Modified', '修改时间'],
  owner: ['Owner', '所属会话'],
  acl: ['ACL', '访问控制（ACL）'],
  identity: ['Identity', '身份'],
  permissions: ['Permissions', '权限'],
  'perm.c': ['create', '创建'],
  'perm.d': ['delete', '删除'],
  'perm.r': ['read', '读取'],
  'perm.w': ['write', '写入'],
  'perm.a': ['admin', '管理'],
  edit: ['Edit', '编辑'],
  save: ['Save', '保存'],
  create: ['New child', '新建子节点'],
  inherits: ['The new znode will be persistent and have the same ACL as its parent.', '新节点为持久节点，并沿用上级节点的 ACL。'],
  doCreate: ['Create', '创建'],
  delete: ['Delete', '删除'],
  deleteAsk: ['Delete this znode? This cannot be undone.', '确定删除此节点？此操作无法撤销。'],
  writesOff: ['Read-only: admin.console.writes is off', '只读：admin.console.writes 未开启'],
  asHex: ['Enter the data as hex', '以十六进制输入数据'],
  badHex: ['Hex data needs two digits (0-9, a-f) for each byte.', '十六进制数据的每个字节需要两位数字（0-9、a-f）。'],
  notText: ['This data is not plain text; edit it as hex.', '此数据不是纯文本，请以十六进制编辑。'],
  badName: ['A name cannot contain “/”.', '名称不能包含“/”。'],
  noQuotas: ['No quotas are set.', '未设置配额。'],
  soft: ['soft limit {0}', '软限制 {0}'],
  hard: ['hard limit {0}', '硬限制 {0}'],
  over: ['exceeded', '已超出'],
  full: ['reached', '已达上限'],

  hotPaths: ['Busiest paths', '热点路径'],
  hotClients: ['Busiest clients', '热点客户端'],
  window: ['per second, last {0}', '每秒，最近 {0}'],
  idle: ['No requests in this period.', '这段时间内没有请求。'],
  slow: ['Slow requests', '慢请求'],
  slowAbove: ['{0} slower than {1} since startup', '启动以来 {0} 个超过 {1}'],
  slowOff: ['Not recorded: agent.slowRequestMs is 0.', '未记录：agent.slowRequestMs 为 0。'],
  slowest: ['Slowest first', '最慢优先'],
  newest: ['Newest first', '最新优先'],
  pause: ['Pause', '暂停'],
  time: ['Time', '时间'],
  request: ['Request', '请求'],
  client: ['Client', '客户端'],
  total: ['Total', '总耗时'],
  stages: ['Waited for', '等待阶段'],
  'stage.leader': ['leader', '领导者'],
  'stage.log': ['disk', '磁盘'],
  'stage.quorum': ['quorum', '多数派'],
  'stage.loop': ['event loop', '事件循环'],
  'stage.backpressure': ['backpressure', '背压'],
  log: ['Log', '日志'],
  logLevel: ['Level', '级别'],
  levelAsk: ['Set the log level until the next reload or restart', '设置日志级别（重新加载或重启后恢复）'],
  settings: ['Effective settings', '生效的配置'],

  history: ['History', '历史'],
  historyBegins: ['since {0} ({1})', '始于 {0}（{1}）'],
  historyEnds: ['This list is incomplete.', '列表不完整。'],
  subtree: ['Subtree', '子树'],
  change: ['Change', '变更'],
  version: ['Version', '版本'],
  bytes: ['Bytes', '字节'],
  author: ['By', '操作者'],
  olderChanges: ['Older changes', '更早的变更'],
  newestChanges: ['Newest changes', '最新的变更'],
  noChanges: ['No changes.', '没有变更。'],
  noChangesYet: ['No changes in the period searched so far.', '已搜索的部分中没有变更。'],
  unlisted: ['The log does not list the ephemeral znodes of {0} sessions that ended.', '日志未列出 {0} 个已结束会话的临时节点。'],
  'change.create': ['create', '创建'],
  'change.set': ['set', '修改'],
  'change.acl': ['acl', '修改 ACL'],
  'change.delete': ['delete', '删除'],
  'change.closed': ['closed', '会话关闭'],
  'change.expired': ['expired', '会话过期'],
};

const GROUPED = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
let column = 0;

export function setLanguage(language) {
  column = language === 'zh' ? 1 : 0;
  document.documentElement.lang = column ? 'zh-CN' : 'en';
}

/** The text of a key with {0}, {1}.. filled in. A missing key is a bug and throws. */
export function t(key, ...values) {
  return TEXTS[key][column].replace(/\{(\d)\}/g, (_, at) => values[at]);
}

/** The text for a name that the server sends, or the name itself when a newer server knows more names. */
export function word(group, name) {
  return `${group}.${name}` in TEXTS ? t(`${group}.${name}`) : name;
}

export const count = (value) => (value == null ? '–' : GROUPED.format(value));

/** Three significant digits for small values, all whole digits for large ones. */
export function figure(value) {
  return value == null || value >= 100 ? count(value) : String(Number(value.toFixed(value < 10 ? 2 : 1)));
}

export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${figure(bytes / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

export function duration(ms) {
  if (ms == null) return '–';
  if (ms > 0 && ms < 0.1) return `${figure(ms * 1000)} µs`;
  if (ms < 1000) return `${figure(ms)} ms`;
  if (ms < 120e3) return `${Number((ms / 1000).toFixed(ms < 10e3 ? 1 : 0))} s`;
  if (ms < 7200e3) return `${Math.floor(ms / 60e3)} min`;
  return ms < 172800e3 ? `${Math.floor(ms / 3600e3)} h` : `${Math.floor(ms / 86400e3)} d`;
}

/** Date and time in the browser's time zone, as "2024-01-31 03:00:00". */
export function date(ms) {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60e3);
  return Number.isNaN(local.getTime()) ? String(ms) : local.toISOString().slice(0, -5).replace('T', ' ');
}

export const clock = (ms) => date(ms).slice(-8);
