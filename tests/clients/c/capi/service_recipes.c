/* Goal: contenders, registrations and caches report the documented state in each situation.
 * Method: each scenario gets a new client, which uses either the library's threads or an event
 * loop. The server must enforce quotas.
 *
 *   service_recipes SERVER UNREACHABLE_ADDRESS threads|loop
 */
#define _POSIX_C_SOURCE 200809L
#include "service_fixture.h"

static zkc_contender_t *contender;
static zkc_registration_t *registration;
static zkc_cache_t *cache;

static void free_recipes(void) {
  zkc_contender_free(contender);
  zkc_registration_free(registration);
  zkc_cache_free(cache);
}

static void create(const char *path, const char *data, int32_t permissions, int32_t mode) {
  const zkc_acl_t acl = {permissions, "world", "anyone"};
  OK(zkc_create(other, path, data, strlen(data), &acl, 1, mode, 0, NULL, NULL));
}

static int32_t guarded_write(const char *holder_path) {
  const zkc_op_t ops[] = {{.op = ZKC_OP_CHECK, .version = -1, .path = holder_path},
                          {.op = ZKC_OP_SET, .version = -1, .path = "/"}};
  return zkc_multi(other, ops, 2, NULL, NULL);
}

static void null_objects_are_rejected(void) {
  zkc_result_t *result = NULL;
  CHECK(zkc_contender_state(NULL) == ZKC_LOST);
  CHECK(zkc_registration_state(NULL) == ZKC_FAILED);
  CHECK(strcmp(zkc_held_path(NULL), "") == 0);
  CODE(ZKC_BAD_ARGUMENTS, zkc_contender_on_change(NULL, record, new_recorder(), record_drop));
  CODE(ZKC_BAD_ARGUMENTS, zkc_contender_rejoin(NULL));
  CODE(ZKC_BAD_ARGUMENTS, zkc_contender_release(NULL));
  CODE(ZKC_BAD_ARGUMENTS, zkc_registration_on_change(NULL, record, new_recorder(), record_drop));
  CODE(ZKC_BAD_ARGUMENTS, zkc_registration_set_data(NULL, "x", 1));
  CODE(ZKC_BAD_ARGUMENTS, zkc_registration_close(NULL));
  CODE(ZKC_BAD_ARGUMENTS, zkc_cache_leader(NULL, "/a", &result));
  zkc_contender_free(NULL);
  zkc_registration_free(NULL);
  zkc_held_free(NULL);
}

static void check_open_is_rejected(zkc_client_t *handle, const char *path) {
  CODE(ZKC_BAD_ARGUMENTS, zkc_contender_open(handle, path, ZKC_LOCK_READ, 0, "", 0, &contender));
  CODE(ZKC_BAD_ARGUMENTS, zkc_registration_open(handle, path, "", 0, &registration));
  CODE(ZKC_BAD_ARGUMENTS,
       zkc_cache_start(handle, path, NULL, record, new_recorder(), record_drop, &cache));
  CHECK(contender == NULL && registration == NULL && cache == NULL);
}

static void bad_arguments_are_rejected(void) {
  zkc_result_t *result = NULL;
  register_at("/arguments", &registration);
  contend("/arguments-lock", ZKC_LOCK_EXCLUSIVE, &contender);
  start_cache("/arguments", &cache);
  CODE(ZKC_BAD_ARGUMENTS, zkc_registration_set_data(registration, NULL, 1));
  CODE(ZKC_BAD_ARGUMENTS, zkc_cache_leader(cache, NULL, &result));
  CODE(ZKC_BAD_ARGUMENTS, zkc_cache_leader(cache, "/arguments", NULL));
  free_recipes();

  check_open_is_rejected(NULL, "/a");
  const char *paths[] = {NULL, "", "relative", "/a/", "/a//b", "/\xff"};
  for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) check_open_is_rejected(client, paths[i]);
  CODE(ZKC_BAD_ARGUMENTS, zkc_contender_open(client, "/", ZKC_LOCK_READ, 0, "", 0, &contender));
  CODE(ZKC_BAD_ARGUMENTS, zkc_contender_open(client, "/a", 99, 0, "", 0, &contender));
  CODE(ZKC_BAD_ARGUMENTS, zkc_contender_open(client, "/a", ZKC_LOCK_READ, 2, "", 0, &contender));
  CODE(ZKC_BAD_ARGUMENTS,
       zkc_contender_open(client, "/a", ZKC_LOCK_SEMAPHORE, 0, "", 0, &contender));
  CODE(ZKC_BAD_ARGUMENTS, zkc_contender_open(client, "/a", ZKC_LOCK_READ, 0, NULL, 1, &contender));
  CODE(ZKC_BAD_ARGUMENTS, zkc_contender_open(client, "/a", ZKC_LOCK_READ, 0, "", 0, NULL));
  CODE(ZKC_BAD_ARGUMENTS, zkc_registration_open(client, "/", "", 0, &registration));
  CODE(ZKC_BAD_ARGUMENTS, zkc_registration_open(client, "/a", NULL, 1, &registration));
  CODE(ZKC_BAD_ARGUMENTS, zkc_registration_open(client, "/a", "", 0, NULL));
  CODE(ZKC_BAD_ARGUMENTS,
       zkc_cache_start(client, "/a", NULL, record, new_recorder(), record_drop, NULL));
}

static uint64_t connection_attempts(void) {
  zkc_stats_t stats;
  OK(zkc_stats(client, &stats, sizeof stats));
  return stats.dials;
}

static void recipes_wait_for_the_first_connection(void) {
  Recorder *lock = contend("/late/lock", ZKC_LOCK_EXCLUSIVE, &contender);
  Recorder *instance = register_at("/late/instance", &registration);
  Recorder *subtree = start_cache("/late", &cache);
  WAIT_UNTIL(connection_attempts() >= 3);
  EXPECT_STATE(lock, ZKC_WAITING);
  CHECK(zkc_registration_state(registration) == ZKC_SUSPECT && latest(instance).calls == 0);
  end_outage();
  EXPECT_STATE(lock, ZKC_HELD);
  EXPECT_STATE(instance, ZKC_REGISTERED);
  EXPECT_STATE(subtree, ZKC_CURRENT);
  free_recipes();
}

/* Checks that two contenders share the lock, and that a third has to wait. */
static void check_shared(const char *path, int32_t shared_kind, int32_t waiting_kind) {
  zkc_contender_t *holders[2];
  for (int i = 0; i < 2; i++) {
    Recorder *holder = contend(path, shared_kind, &holders[i]);
    EXPECT_STATE(holder, ZKC_HELD);
  }
  Recorder *waiter = contend(path, waiting_kind, &contender);
  WAIT_UNTIL(stat_of(path).num_children == 3);
  wait_until_idle();
  CHECK(zkc_contender_state(contender) == ZKC_WAITING);
  for (int i = 0; i < 2; i++) zkc_contender_free(holders[i]);
  EXPECT_STATE(waiter, ZKC_HELD);
  zkc_contender_free(contender);
}

static void readers_and_permits_share_a_lock(void) {
  check_shared("/read-write", ZKC_LOCK_READ, ZKC_LOCK_WRITE);
  check_shared("/semaphore", ZKC_LOCK_SEMAPHORE, ZKC_LOCK_SEMAPHORE);
}

static void a_waiter_keeps_its_place_and_rejoins_at_the_end(void) {
  zkc_held_t *held = NULL;
  zkc_contender_t *later = NULL;
  OK(zkc_elect(other, "/queue", "bob", 3, -1, &held));
  OK(guarded_write(zkc_held_path(held)));
  start_cache("/queue", &cache);
  Recorder *lock = contend("/queue", ZKC_LOCK_EXCLUSIVE, &contender);
  WAIT_UNTIL(stat_of("/queue").num_children == 2);
  WAIT_UNTIL(has_leader(cache, "/queue", "bob", zkc_held_token(held)));
  begin_outage();
  OK(zkc_contender_open(other, "/queue", ZKC_LOCK_EXCLUSIVE, 0, NULL, 0, &later));
  WAIT_UNTIL(stat_of("/queue").num_children == 3);
  CHECK(zkc_contender_state(contender) == ZKC_WAITING);
  zkc_held_free(held);
  end_outage();
  EXPECT_STATE(lock, ZKC_HELD);
  const Recorder first = latest(lock);
  WAIT_UNTIL(has_leader(cache, "/queue", "ann", first.token));

  /* Rejoining has no effect on a holder. */
  OK(zkc_contender_rejoin(contender));
  wait_until_idle();
  OK(guarded_write(first.path));
  OK(zkc_delete(other, first.path, -1, NULL, NULL));
  EXPECT_ERROR(lock, ZKC_LOST, ZKC_NO_NODE);
  OK(zkc_contender_rejoin(contender));
  EXPECT_STATE(lock, ZKC_WAITING);
  WAIT_UNTIL(zkc_contender_state(later) == ZKC_HELD);
  OK(zkc_contender_release(later));
  EXPECT_STATE(lock, ZKC_HELD);
  CHECK(latest(lock).token > first.token);
  CODE(ZKC_NO_NODE, guarded_write(first.path));

  OK(zkc_delete_all(other, "/queue"));
  EXPECT_ERROR(lock, ZKC_LOST, ZKC_NO_NODE);
  zkc_contender_free(contender);
  zkc_cache_free(cache);
}

static void recipes_survive_an_outage_and_an_expiry(void) {
  Recorder *lock = contend("/survive/lock", ZKC_LOCK_EXCLUSIVE, &contender);
  Recorder *instance = register_at("/survive/instance", &registration);
  Recorder *subtree = start_cache("/survive", &cache);
  EXPECT_STATE(lock, ZKC_HELD);
  EXPECT_STATE(instance, ZKC_REGISTERED);
  EXPECT_STATE(subtree, ZKC_CURRENT);
  const int64_t token = latest(lock).token;
  WAIT_UNTIL(has_leader(cache, "/survive/lock", "ann", token));

  begin_outage();
  EXPECT_STATE(lock, ZKC_SUSPECT);
  EXPECT_STATE(instance, ZKC_SUSPECT);
  EXPECT_STATE(subtree, ZKC_STALE);
  CHECK(!has_leader(cache, "/survive/lock", "ann", token));
  OK(zkc_registration_set_data(registration, "second", 6));
  OK(zkc_registration_set_data(registration, "third", 5));
  end_outage();
  EXPECT_STATE(lock, ZKC_HELD);
  CHECK(latest(lock).token == token);
  WAIT_UNTIL(has_data("/survive/instance", "third"));
  CHECK(stat_of("/survive/instance").version == 1);

  expire();
  EXPECT_ERROR(lock, ZKC_LOST, ZKC_SESSION_EXPIRED);
  WAIT_UNTIL(has_data("/survive/instance", "third"));
  EXPECT_STATE(instance, ZKC_REGISTERED);
  CHECK(stat_of("/survive/instance").ephemeral_owner == session_of(client));
  CHECK(stat_of("/survive/lock").num_children == 0);
  OK(zkc_contender_rejoin(contender));
  EXPECT_STATE(lock, ZKC_HELD);
  CHECK(latest(lock).token > token);
  WAIT_UNTIL(has_leader(cache, "/survive/lock", "ann", latest(lock).token));
  free_recipes();
}

static void an_expiry_is_final_without_recreate(void) {
  Recorder *lock = contend("/final/lock", ZKC_LOCK_EXCLUSIVE, &contender);
  Recorder *instance = register_at("/final/instance", &registration);
  Recorder *subtree = start_cache("/final", &cache);
  EXPECT_STATE(lock, ZKC_HELD);
  expire();
  EXPECT_ERROR(lock, ZKC_LOST, ZKC_SESSION_EXPIRED);
  EXPECT_ERROR(instance, ZKC_FAILED, ZKC_SESSION_EXPIRED);
  EXPECT_ERROR(subtree, ZKC_FAILED, ZKC_SESSION_EXPIRED);
  CHECK(zkc_contender_rejoin(contender) != ZKC_OK);
  CODE(ZKC_SESSION_EXPIRED, zkc_registration_set_data(registration, "x", 1));
  free_recipes();
}

static void check_create_is_refused(const char *path, int32_t code) {
  Recorder *lock = contend(path, ZKC_LOCK_EXCLUSIVE, &contender);
  Recorder *instance = register_at(path, &registration);
  EXPECT_ERROR(lock, ZKC_LOST, code);
  EXPECT_ERROR(instance, ZKC_FAILED, code);
  zkc_contender_free(contender);
  zkc_registration_free(registration);
}

static void refusals_are_reported_with_their_code(void) {
  create("/denied", "", ZKC_PERM_ADMIN, ZKC_PERSISTENT);
  check_create_is_refused("/denied/child", ZKC_NO_AUTH);
  Recorder *subtree = start_cache("/denied", &cache);
  EXPECT_ERROR(subtree, ZKC_FAILED, ZKC_NO_AUTH);
  zkc_cache_free(cache);

  const char *limits = "count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=1";
  OK(zkc_create_all(other, "/full"));
  OK(zkc_create_all(other, "/zookeeper/quota/full"));
  create("/zookeeper/quota/full/zookeeper_limits", limits, ZKC_PERM_ALL, ZKC_PERSISTENT);
  create("/zookeeper/quota/full/zookeeper_stats", "count=0,bytes=0", ZKC_PERM_ALL, ZKC_PERSISTENT);
  check_create_is_refused("/full/child", ZKC_QUOTA_EXCEEDED);

  const zkc_acl_t unreadable = {ZKC_PERM_ADMIN, "world", "anyone"};
  zkc_held_t *held = NULL;
  OK(zkc_lock(other, "/unreadable", -1, &held));
  OK(zkc_set_acl(other, zkc_held_path(held), &unreadable, 1, -1, NULL, NULL));
  Recorder *waiter = contend("/unreadable", ZKC_LOCK_EXCLUSIVE, &contender);
  EXPECT_ERROR(waiter, ZKC_LOST, ZKC_NO_AUTH);
  WAIT_UNTIL(stat_of("/unreadable").num_children == 1);
  zkc_contender_free(contender);
  zkc_held_free(held);
}

static void a_rejected_default_acl_is_not_replaced(void) {
  check_create_is_refused("/no-login", ZKC_INVALID_ACL);
}

static void a_registration_changes_only_its_own_znode(void) {
  const char *path = "/peers/web1";
  OK(zkc_create_all(other, "/peers"));
  create(path, "foreign", ZKC_PERM_ALL, ZKC_EPHEMERAL);
  Recorder *instance = register_at(path, &registration);
  EXPECT_STATE(instance, ZKC_CONFLICT);
  zkc_registration_free(registration);
  instance = register_at(path, &registration);
  EXPECT_STATE(instance, ZKC_CONFLICT);
  CHECK(has_data(path, "foreign"));
  OK(zkc_delete(other, path, -1, NULL, NULL));
  EXPECT_STATE(instance, ZKC_REGISTERED);

  const zkc_op_t deletes[] = {{.op = ZKC_OP_DELETE, .version = -1, .path = path},
                              {.op = ZKC_OP_DELETE, .version = -1, .path = "/peers"}};
  for (size_t count = 1; count <= 2; count++) {
    OK(zkc_multi(other, deletes, count, NULL, NULL));
    WAIT_UNTIL(has_data(path, "first"));
  }

  /* A pending delete must not be carried over to the next session. */
  OK(zkc_create_all(other, "/peers/permanent"));
  begin_outage();
  zkc_registration_free(registration);
  end_session();
  create(path, "successor", ZKC_PERM_ALL, ZKC_EPHEMERAL);
  end_outage();
  instance = register_at(path, &registration);
  EXPECT_STATE(instance, ZKC_CONFLICT);
  wait_until_idle();
  CHECK(has_data(path, "successor"));
  zkc_registration_free(registration);
}

static void open_and_wait(void) {
  contend("/closing/lock", ZKC_LOCK_EXCLUSIVE, &contender);
  register_at("/closing/instance", &registration);
  WAIT_UNTIL(zkc_contender_state(contender) == ZKC_HELD);
  WAIT_UNTIL(zkc_registration_state(registration) == ZKC_REGISTERED);
}

static int are_znodes_deleted(void) {
  return stat_of("/closing/lock").num_children == 0 && stat_of("/closing/instance").czxid == 0;
}

static void closing_deletes_the_znodes(void) {
  /* An event loop may not block, so its deletes finish in the background. */
  const int32_t code = loop_flag ? ZKC_API_ERROR : ZKC_OK;
  open_and_wait();
  CODE(code, zkc_contender_release(contender));
  CODE(code, zkc_registration_close(registration));
  CHECK(loop_flag || are_znodes_deleted());
  WAIT_UNTIL(are_znodes_deleted());

  open_and_wait();
  begin_outage();
  zkc_contender_free(contender);
  zkc_registration_free(registration);
  end_outage();
  WAIT_UNTIL(are_znodes_deleted());

  for (int steps = 0; steps < 8; steps++) {
    Recorder *lock = contend("/closing/lock", ZKC_LOCK_EXCLUSIVE, &contender);
    Recorder *instance = register_at("/closing/instance", &registration);
    Recorder *subtree = start_cache("/closing", &cache);
    for (int step = 0; step < steps; step++) let_client_run();
    free_recipes();
    const int calls = latest(lock).calls + latest(instance).calls + latest(subtree).calls;
    wait_until_idle();
    WAIT_UNTIL(are_znodes_deleted());
    CHECK(latest(lock).calls + latest(instance).calls + latest(subtree).calls == calls);
  }
}

static void a_new_listener_replaces_the_previous_one(void) {
  Recorder *first = contend("/replace", ZKC_LOCK_EXCLUSIVE, &contender);
  Recorder *second = new_recorder();
  EXPECT_STATE(first, ZKC_HELD);
  OK(zkc_contender_on_change(contender, record, second, record_drop));
  CHECK(latest(first).drops == 1);
  EXPECT_STATE(second, ZKC_HELD);
  OK(zkc_contender_on_change(contender, NULL, new_recorder(), record_drop));
  OK(zkc_delete_all(other, "/replace"));
  WAIT_UNTIL(zkc_contender_state(contender) == ZKC_LOST);
  zkc_contender_free(contender);
  CHECK(latest(second).calls == 1);
}

static void free_cache_when_current(const zkc_status_t *status, void *recorder) {
  if (status->state != ZKC_CURRENT) return;
  zkc_cache_free(cache);
  record(status, recorder);
}

static void replace_contender_with_cache(const zkc_status_t *status, void *recorder) {
  if (status->state != ZKC_HELD) return;
  zkc_contender_free(contender);
  OK(zkc_cache_start(client, "/", NULL, free_cache_when_current, recorder, record_drop, &cache));
}

static void replace_registration_with_contender(const zkc_status_t *status, void *recorder) {
  CHECK(status->state == ZKC_REGISTERED);
  CODE(ZKC_API_ERROR, zkc_registration_close(registration));
  OK(zkc_contender_open(client, "/closing/lock", ZKC_LOCK_EXCLUSIVE, 0, NULL, 0, &contender));
  OK(zkc_contender_on_change(contender, replace_contender_with_cache, recorder, NULL));
}

static void register_in_completion(const zkc_result_t *result, void *recorder) {
  OK(zkc_result_code(result));
  OK(zkc_registration_open(client, "/closing/instance", NULL, 0, &registration));
  OK(zkc_registration_on_change(registration, replace_registration_with_contender, recorder, NULL));
}

/* Each listener frees its own recipe and opens the next one. */
static void callbacks_open_and_free_recipes(void) {
  zkc_call_t call;
  OK(zkc_call_init(&call, sizeof call));
  call.completion = register_in_completion;
  call.user_data = new_recorder();
  OK(zkc_sync(client, "/", &call, NULL));
  EXPECT_STATE(call.user_data, ZKC_CURRENT);
  WAIT_UNTIL(are_znodes_deleted());
}

static void rejoin_slowly(const zkc_status_t *status, void *recorder) {
  record(status, recorder);
  poll(NULL, 0, 100);
  zkc_contender_rejoin(contender);
  record(status, recorder);
}

static void *free_during_listener(void *recorder) {
  while (latest(recorder).calls == 0) poll(NULL, 0, 1);
  zkc_contender_free(contender);
  CHECK(latest(recorder).calls % 2 == 0);
  CHECK(latest(recorder).drops == 1);
  return NULL;
}

static void freeing_waits_for_a_listener_that_rejoins(void) {
  Recorder *lock = contend("/rejoin", ZKC_LOCK_EXCLUSIVE, &contender);
  EXPECT_STATE(lock, ZKC_HELD);
  OK(zkc_delete_all(other, "/rejoin"));
  EXPECT_STATE(lock, ZKC_LOST);
  Recorder *slow = new_recorder();
  OK(zkc_contender_on_change(contender, rejoin_slowly, slow, record_drop));
  pthread_t thread;
  CHECK(pthread_create(&thread, NULL, free_during_listener, slow) == 0);
  WAIT_UNTIL(latest(slow).drops == 1);
  CHECK(pthread_join(thread, NULL) == 0);
  wait_until_idle();
  WAIT_UNTIL(stat_of("/rejoin").num_children == 0);
}

static void recipes_may_outlive_their_client(void) {
  open_and_wait();
  start_cache("/closing", &cache);
  OK(zkc_close(client));
  CHECK(are_znodes_deleted());
  CHECK(zkc_contender_state(contender) == ZKC_LOST);
  CHECK(zkc_registration_state(registration) == ZKC_FAILED);
  CODE(ZKC_CLOSING, zkc_contender_rejoin(contender));
  CODE(ZKC_CLOSING, zkc_contender_on_change(contender, record, new_recorder(), record_drop));
  CODE(ZKC_CLOSING, zkc_registration_on_change(registration, record, new_recorder(), record_drop));
  free_recipes();
}

int main(int argc, char **argv) {
  CHECK(argc == 4);
  server_address = argv[1];
  unreachable_address = argv[2];
  loop_flag = strcmp(argv[3], "loop") == 0 ? ZKC_OPEN_LOOP : 0;
  main_thread = pthread_self();
  other = connect_to(server_address);

  const zkc_options_t plain = options_for(server_address);
  run_scenario(null_objects_are_rejected, plain);
  run_scenario(bad_arguments_are_rejected, plain);
  run_scenario(readers_and_permits_share_a_lock, plain);
  run_scenario(a_waiter_keeps_its_place_and_rejoins_at_the_end, plain);
  run_scenario(an_expiry_is_final_without_recreate, plain);
  run_scenario(closing_deletes_the_znodes, plain);
  run_scenario(a_new_listener_replaces_the_previous_one, plain);
  run_scenario(callbacks_open_and_free_recipes, plain);
  run_scenario(freeing_waits_for_a_listener_that_rejoins, plain);
  run_scenario(recipes_may_outlive_their_client, plain);
  run_scenario(refusals_are_reported_with_their_code, plain);
  run_scenario(recipes_wait_for_the_first_connection, options_for(unreachable_address));

  zkc_options_t recreating = plain;
  recreating.flags = ZKC_OPEN_RECREATE;
  run_scenario(recipes_survive_an_outage_and_an_expiry, recreating);
  run_scenario(a_registration_changes_only_its_own_znode, recreating);

  const zkc_acl_t creator_only = {ZKC_PERM_ALL, "auth", ""};
  zkc_options_t without_login = plain;
  without_login.default_acl = &creator_only;
  without_login.default_acl_count = 1;
  run_scenario(a_rejected_default_acl_is_not_replaced, without_login);

  OK(zkc_close(other));
  puts("done");
  return 0;
}
