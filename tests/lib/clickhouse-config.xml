<!-- A replica's configuration. clickhouse_server.py fills in the names in braces, and adds the caller's settings. -->
<clickhouse>
  <path>{home}/</path>
  <logger><level>warning</level><console>1</console></logger>
  <skip_binary_checksum_checks>1</skip_binary_checksum_checks>
  <background_schedule_pool_size>16</background_schedule_pool_size>

  <listen_host>127.0.0.1</listen_host>
  <http_port>812{replica}</http_port>
  <tcp_port>900{replica}</tcp_port>
  <interserver_http_host>127.0.0.1</interserver_http_host>
  <interserver_http_port>901{replica}</interserver_http_port>

  <!-- The server must not send crash reports or query a cloud's metadata service. -->
  <send_crash_reports><enabled>false</enabled></send_crash_reports>
  <placement><use_imds>0</use_imds><availability_zone>a</availability_zone></placement>
  <s3><use_environment_credentials>false</use_environment_credentials><region>here</region></s3>

  <!-- ClickHouse opens a new session whenever it reconnects, so a session survives only if its server does.
       Both replicas therefore use the first server, and a test makes sure that this server is a follower. -->
  <zookeeper><zookeeper_load_balancing>in_order</zookeeper_load_balancing></zookeeper>

  <macros><shard>shard</shard><replica>replica{replica}</replica></macros>
  <remote_servers>
    <pair>
      <shard>
        <replica><host>127.0.0.1</host><port>9001</port></replica>
        <replica><host>127.0.0.1</host><port>9002</port></replica>
      </shard>
    </pair>
  </remote_servers>
  <distributed_ddl><path>/ddl</path></distributed_ddl>
  <backups><allowed_path>{home.parent}/backups</allowed_path></backups>
  <keeper_map_path_prefix>/maps</keeper_map_path_prefix>
  <user_defined_zookeeper_path>/functions</user_defined_zookeeper_path>
  <user_directories>
    <users_xml><path>config.xml</path></users_xml>
    <replicated><zookeeper_path>/access</zookeeper_path></replicated>
  </user_directories>
  <profiles><default><s3_use_adaptive_timeouts>0</s3_use_adaptive_timeouts></default></profiles>
  <users>
    <default><password/><networks><ip>127.0.0.1</ip></networks><access_management>1</access_management></default>
  </users>
</clickhouse>
