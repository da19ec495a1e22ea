# Unit tests: tests/<room>/test_<module>.c, one Criterion program each, linked
# with its room. Criterion cannot run under ThreadSanitizer; race/ holds plain
# programs for that.
find_library(CRITERION_LIBRARY criterion REQUIRED)
# Version 3 has another API.
pkg_check_modules(JWT REQUIRED IMPORTED_TARGET libjwt<3)
set(PYTHON3 ${CMAKE_CURRENT_SOURCE_DIR}/venv.sh python3)

# There are hundreds of test programs, and lld links them several times faster.
include(CheckLinkerFlag)
set(lld_options -fuse-ld=lld -B/usr/lib/llvm-22/bin) # GCC does not find Debian's lld-22 by itself
check_linker_flag(C "${lld_options}" HAVE_LLD)
if(HAVE_LLD)
  add_link_options(${lld_options})
endif()

# ---- tiers: see tests/run.sh
function(add_label label)
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS ${label})
endfunction()

# first_tier(TEST...): the README's command runs these, beside the unit tests. They need neither
# root nor the Git history, and only the packages of `deploy/dependencies.sh test`.
function(first_tier)
  add_label(first ${ARGN})
endfunction()

# deep_only(TEST...): only the deep tier runs these.
function(deep_only)
  add_label(deep ${ARGN})
endfunction()

# rotate(GROUP TEST...): the second tier runs one of these, which its seed selects.
# The deep tier runs all.
function(rotate group)
  add_label(rotate_${group} ${ARGN})
endfunction()

file(GLOB support_sources CONFIGURE_DEPENDS support/*.c support/invariants/*.c)
if(support_sources)
  add_library(test_support STATIC ${support_sources})
  target_link_libraries(test_support PUBLIC options base)
else()
  add_library(test_support INTERFACE)
  target_link_libraries(test_support INTERFACE options base)
endif()

# A program that links this has its state machines checked after each command and load.
add_library(state_checks STATIC support/state_checks/hooks.c)
target_link_libraries(state_checks PUBLIC test_support state)
foreach(name machine_end_command machine_load)
  target_link_options(state_checks INTERFACE -Wl,--wrap=${name},--undefined=__wrap_${name})
endforeach()

# The libraries that the unit tests in `folder` link. A folder without an entry
# uses that of the nearest folder above it.
macro(unit_libraries folder)
  set(unit_libraries_${folder} ${ARGN})
endmacro()
unit_libraries(base base)
unit_libraries(base/tls tls admin_client)
unit_libraries(storage storage)
unit_libraries(cluster cluster admin_client)
unit_libraries(plugins plugins)
# Tests of plugins that are shared objects link the same parts.
foreach(name http jwt postgresql rewrite webhook)
  unit_libraries(plugins/${name} plugins ${name}_objects)
endforeach()
# The JWT tests sign their tokens with libjwt.
list(APPEND unit_libraries_plugins/jwt PkgConfig::JWT)
unit_libraries(plugins/sinks sink_http sink_postgresql sink_kafka base)
unit_libraries(plugins/kit plugins jwt_objects)
unit_libraries(broker broker admin_client)
unit_libraries(broker/bridge plugins mqtt bridge_objects)
foreach(name mqtt filter limits state route mesh session)
  unit_libraries(broker/${name} ${name})
endforeach()
# The tests read the system's zone files. The rest of broker/session would make the check of the
# codec's coverage compile most of the broker.
add_library(zone_files STATIC ${PROJECT_SOURCE_DIR}/broker/session/publish/delayed_zone.c)
target_link_libraries(zone_files PUBLIC calendar mqtt)
unit_libraries(broker/calendar zone_files)
foreach(name net trace transport)
  unit_libraries(broker/${name} net)
endforeach()
unit_libraries(admin admin_http admin_client)

# Optimizing Criterion's macros takes longer than running the tests. The code
# under test is compiled as usual.
set(unit_options -O0 -U_FORTIFY_SOURCE)
if(FUZZ)
  list(APPEND unit_options -fno-sanitize=fuzzer-no-link)
endif()

# `file` is relative to tests/: a/b/test_x.c becomes the test a_b_test_x.
function(unit_test file)
  cmake_path(GET file PARENT_PATH folder)
  while(folder AND NOT DEFINED unit_libraries_${folder})
    cmake_path(GET folder PARENT_PATH folder)
  endwhile()
  if(NOT folder)
    message(FATAL_ERROR "tests/${file}: its folder needs a unit_libraries() entry")
  endif()
  string(REGEX REPLACE "\\.c$" "" target ${file})
  string(REPLACE / _ target ${target})
  add_executable(${target} ${file})
  set_source_files_properties(${file} PROPERTIES
    COMPILE_OPTIONS "${unit_options}")
  target_link_libraries(${target} PRIVATE test_support
    ${unit_libraries_${folder}} ${CRITERION_LIBRARY})
  if(HAVE_LLD) # see support/no_certificates.c
    target_link_options(${target} PRIVATE -Wl,--undefined=mbedtls_x509_crt_parse_file
      -Wl,--export-dynamic-symbol=mbedtls_x509_crt_parse_file)
  endif()
  add_test(NAME ${target} COMMAND ${target})
  set(runs ${target})
  # See broker/state/levels/fixture_level.h.
  if(file MATCHES "^broker/state/" AND NOT file MATCHES "/ground/")
    add_test(NAME ${target}_current COMMAND ${target})
    set_tests_properties(${target}_current PROPERTIES ENVIRONMENT AVOCET_TEST_LEVEL=current)
    list(APPEND runs ${target}_current)
    target_link_libraries(${target} PRIVATE log_recorder state_checks)
  endif()
  # Criterion reports a leak but exits with 0: the pattern catches it.
  set_tests_properties(${runs} PROPERTIES TIMEOUT 120 LABELS unit
    FAIL_REGULAR_EXPRESSION "ERROR: [A-Za-z]+Sanitizer|runtime error:")
  if(CMAKE_CROSSCOMPILING) # they run under an emulator
    set_tests_properties(${runs} PROPERTIES TIMEOUT 1800)
  endif()
endfunction()

if(NOT SANITIZE MATCHES "thread")
  # See broker/state/recorded/README.md.
  add_library(log_recorder OBJECT broker/state/recorded/recorder.c)
  target_link_libraries(log_recorder PRIVATE options)
  foreach(name create destroy apply level_raised node_up node_down)
    target_link_options(log_recorder INTERFACE -Wl,--wrap=machine_${name})
  endforeach()
  add_executable(broker_state_recorded broker/state/recorded/player.c
    broker/state/recorded/outcomes.c)
  target_link_libraries(broker_state_recorded PRIVATE state)
  if(NOT CMAKE_CROSSCOMPILING)
    add_test(NAME broker_state_recorded COMMAND ${PYTHON3}
      ${CMAKE_CURRENT_SOURCE_DIR}/broker/state/recorded/test_recorded.py)
    set_tests_properties(broker_state_recorded PROPERTIES TIMEOUT 600 LABELS unit COST 50
      ENVIRONMENT PLAYER=$<TARGET_FILE:broker_state_recorded>)
  endif()

  file(GLOB_RECURSE unit_sources CONFIGURE_DEPENDS
    RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.c)
  foreach(file ${unit_sources})
    unit_test(${file})
  endforeach()
  target_link_libraries(base_test_budget_holes PRIVATE ${allocator})
  # Only for those that use it: with an absolute path, checkouts cannot share the compiler cache.
  set_property(TARGET broker_config_test_example broker_mqtt_test_vectors APPEND PROPERTY
    COMPILE_DEFINITIONS VECTORS_DIR="${PROJECT_SOURCE_DIR}/tests/vectors")
  target_compile_definitions(admin_test_policy_keywords PRIVATE SOURCE_DIR="${PROJECT_SOURCE_DIR}")
  target_compile_definitions(broker_limits_test_connect_rule PRIVATE
    SOURCE_DIR="${PROJECT_SOURCE_DIR}")
  # These cross durations of several minutes.
  set_tests_properties(cluster_core_test_monitor cluster_snapshot_test_stream PROPERTIES TIMEOUT 400)
  if(SANITIZE OR COVERAGE) # each then takes a minute of CPU time or more, beside other tests
    deep_only(broker_state_recorded broker_session_test_consumer_shapes)
    foreach(name random side_lanes side_lanes_random)
      set_tests_properties(broker_state_test_${name} broker_state_test_${name}_current
        PROPERTIES TIMEOUT 600)
      deep_only(broker_state_test_${name} broker_state_test_${name}_current)
    endforeach()
  endif()
endif()

# A plugin whose callbacks tests set, and where the example is. Not linked with
# `options`: those are for programs (-pie).
add_library(scripted_plugin MODULE plugins/scripted.c)
target_include_directories(scripted_plugin PRIVATE ${PROJECT_SOURCE_DIR})
if(SANITIZE)
  target_compile_options(scripted_plugin PRIVATE -fsanitize=${SANITIZE})
  target_link_options(scripted_plugin PRIVATE -fsanitize=${SANITIZE})
endif()
function(with_scripted_plugin target)
  if(TARGET ${target})
    add_dependencies(${target} scripted_plugin)
    target_compile_definitions(${target} PRIVATE
      SCRIPTED_PLUGIN="$<TARGET_FILE:scripted_plugin>"
      EXAMPLE_DIR="${PROJECT_SOURCE_DIR}/plugins/example")
  endif()
endfunction()

# Plain programs under tests/race: inboxes, start and stop, for TSan.
file(GLOB race_tests CONFIGURE_DEPENDS race/race_*.c)
foreach(file ${race_tests})
  get_filename_component(name ${file} NAME_WE)
  add_executable(${name} ${file})
  target_link_libraries(${name} PRIVATE test_support broker)
  add_test(NAME ${name} COMMAND ${name})
  set_tests_properties(${name} PROPERTIES TIMEOUT 120 LABELS race PROCESSORS 3)
endforeach()
foreach(name plugins_host_test_host plugins_host_test_load plugins_test_shipped
        plugins_database_test_database
        plugins_example_test_example broker_auth_test_access broker_auth_test_grants
        race_plugins)
  with_scripted_plugin(${name})
endforeach()

# Whole-process and cluster tests: real daemons, real clients. Most of their time
# they wait, so several run side by side; RUN_SERIAL have those that fill the
# machine or measure time. tests/run.sh gives ctest five slots for each core, and
# PROCESSORS is the number of slots that a test takes.
# With -v, a file prints why it skips a test, and tests/run.sh lists that.
# Sets `out` to the NAME of every `folder`/test_NAME.py.
function(process_tests folder out)
  file(GLOB files CONFIGURE_DEPENDS ${folder}/test_*.py)
  list(TRANSFORM files REPLACE ".*/test_(.*)\\.py$" "\\1")
  set(${out} ${files} PARENT_SCOPE)
endfunction()
if(TARGET avocetd)
  # The longest file runs in parts.
  foreach(part 1 2 3)
    add_test(NAME system_faults_${part}
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/system/test_faults.py)
    set_tests_properties(system_faults_${part} PROPERTIES TIMEOUT 400
      LABELS system COST 100
      ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>;TEST_PART=${part}/3")
  endforeach()
  rotate(faults system_faults_1 system_faults_2 system_faults_3)
  foreach(folder system api bridges jobs streams operations shop clients tenants logins month)
    process_tests(${folder} names)
    list(REMOVE_ITEM names faults)
    foreach(name ${names})
      add_test(NAME system_${name} COMMAND ${PYTHON3}
        ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/test_${name}.py -v)
      set_tests_properties(system_${name} PROPERTIES TIMEOUT 400 LABELS system
        ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")
    endforeach()
  endforeach()

  rotate(postgresql system_postgresql_access system_postgresql_faults)

  # It copies much memory, and fails if a node stalls for most of a lease.
  set_tests_properties(system_large_messages PROPERTIES RUN_SERIAL TRUE)

  set_tests_properties(system_full_moves system_full_remedies PROPERTIES TIMEOUT 1500)
  set_tests_properties(system_access_table PROPERTIES TIMEOUT 1500 COST 100)
  set_tests_properties(system_bridge_refusals system_bridge_repairs system_queue_life
    PROPERTIES TIMEOUT 900)

  # Its members are equally fast only while they get the CPU in time.
  set_tests_properties(system_shares PROPERTIES RUN_SERIAL TRUE)

  # It measures delivery delays at a fixed message rate.
  set_tests_properties(system_slow_readers system_backpressure PROPERTIES RUN_SERIAL TRUE)

  # The destinations of sinks, against real servers.
  add_executable(sink_driver sinks/driver.c)
  target_link_libraries(sink_driver PRIVATE base PkgConfig::JANSSON ${CMAKE_DL_LIBS})
  add_dependencies(sink_driver sink_http_plugin sink_postgresql_plugin
    sink_kafka_plugin sink_otlp_plugin)
  process_tests(sinks names)
  foreach(name ${names})
    add_test(NAME sinks_${name}
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/sinks/test_${name}.py -v)
    set_tests_properties(sinks_${name} PROPERTIES TIMEOUT 400 LABELS system
      ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")
  endforeach()

  # These download from Maven, PyPI or Go's module proxy.
  process_tests(stacks names)
  foreach(name ${names})
    add_test(NAME stacks_${name}
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/stacks/test_${name}.py -v)
    set_tests_properties(stacks_${name} PROPERTIES TIMEOUT 1800 LABELS registries
      PROCESSORS 2 COST 200 RESOURCE_LOCK registries
      ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")
    if(NOT name STREQUAL java_library)
      deep_only(stacks_${name})
    endif()
  endforeach()
  set_tests_properties(system_library_workers system_library_programs system_library_lifecycle
    system_library_application system_library_many PROPERTIES TIMEOUT 900)

  # Hostile clients: tests/abuse/README.md.
  process_tests(abuse names)
  foreach(name ${names})
    add_test(NAME abuse_${name}
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/abuse/test_${name}.py -v)
    set_tests_properties(abuse_${name} PROPERTIES TIMEOUT 400 LABELS abuse
      RUN_SERIAL TRUE ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")
  endforeach()

  # avocetd with bugs in apply. Link-time optimisation would bypass --wrap.
  if(NOT CMAKE_INTERPROCEDURAL_OPTIMIZATION)
    add_executable(planted_avocetd operations/planted_apply.c $<TARGET_OBJECTS:avocetd>)
    target_link_libraries(planted_avocetd PRIVATE admin_http broker)
    foreach(name machine_do_publish machine_do_fire machine_do_sink lane_job_decode
        machine_route deliver_to_group groups_add)
      target_link_options(planted_avocetd PRIVATE -Wl,--wrap=${name})
    endforeach()
    # Beside avocetd, so that it finds the plugins.
    set_target_properties(planted_avocetd PROPERTIES
      RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/admin)
  endif()

  # Delayed messages; one of the nodes has a clock that is wrong.
  add_library(wrong_clock MODULE system/wrong_clock.c)
  target_compile_definitions(wrong_clock PRIVATE _GNU_SOURCE)
  set_tests_properties(system_delayed PROPERTIES ENVIRONMENT
    "AVOCETD=$<TARGET_FILE:avocetd>;WRONG_CLOCK=$<TARGET_FILE:wrong_clock>")

  # The test clock, which lets days pass: tests/testlib/clock.py.
  add_library(shifted_clock MODULE month/shifted_clock.c)
  target_compile_definitions(shifted_clock PRIVATE _GNU_SOURCE)
  target_link_libraries(shifted_clock PRIVATE ${CMAKE_DL_LIBS})
  deep_only(system_access_durations system_fault_durations system_message_durations)
  set_tests_properties(system_month system_access_durations system_message_durations
    system_fault_durations
    PROPERTIES TIMEOUT 2400 COST 100)

  add_test(NAME compatibility_verdicts COMMAND ${PYTHON3}
    ${CMAKE_CURRENT_SOURCE_DIR}/compatibility/test_verdicts.py)
  set_tests_properties(compatibility_verdicts PROPERTIES TIMEOUT 60 LABELS unit)

  # A disk that fails, or takes long.
  add_library(faulty_disk MODULE chaos/faulty_disk.c)
  target_include_directories(faulty_disk PRIVATE ${PROJECT_SOURCE_DIR})
  target_compile_definitions(faulty_disk PRIVATE _GNU_SOURCE)
  set_tests_properties(system_storage system_slow_nodes system_damaged_disks system_redirects
    system_syncs system_bridge_refusals system_order_costs system_starting_node system_disk_bounds
    system_file_systems
    PROPERTIES ENVIRONMENT
    "AVOCETD=$<TARGET_FILE:avocetd>;FAULTY_DISK_LIBRARY=$<TARGET_FILE:faulty_disk>")
  set_tests_properties(system_generated_loads PROPERTIES TIMEOUT 3000 PROCESSORS 3 ENVIRONMENT
    "AVOCETD=$<TARGET_FILE:avocetd>;FAULTY_DISK_LIBRARY=$<TARGET_FILE:faulty_disk>")

  # The fault campaign: tests/chaos/README.md.
  add_executable(delay_line chaos/delay_line.c)
  target_compile_definitions(delay_line PRIVATE _GNU_SOURCE)
  add_test(NAME chaos_checker COMMAND ${PYTHON3}
    ${CMAKE_CURRENT_SOURCE_DIR}/chaos/test_judge_progress.py)
  add_test(NAME chaos_order_checker COMMAND ${PYTHON3}
    ${CMAKE_CURRENT_SOURCE_DIR}/chaos/test_judge_ordered.py)
  add_test(NAME chaos_http_checker COMMAND ${PYTHON3}
    ${CMAKE_CURRENT_SOURCE_DIR}/chaos/test_judge_http.py)
  set_tests_properties(chaos_checker chaos_order_checker chaos_http_checker
    PROPERTIES TIMEOUT 60 LABELS unit)
  foreach(profile short ci episodes repeats shortage)
    add_test(NAME chaos_${profile} COMMAND ${PYTHON3}
      ${CMAKE_CURRENT_SOURCE_DIR}/chaos/run --profile ${profile})
  endforeach()
  # Only rounds this fast are thrifty (cluster/core/replicate.c).
  add_test(NAME chaos_one_zone COMMAND ${PYTHON3}
    ${CMAKE_CURRENT_SOURCE_DIR}/chaos/run --profile short --round-trip-ms 0 --sync-ms 0)
  set_tests_properties(chaos_short chaos_ci chaos_episodes chaos_repeats chaos_shortage chaos_one_zone PROPERTIES
    TIMEOUT 900 LABELS chaos RUN_SERIAL TRUE ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")
  deep_only(chaos_ci chaos_episodes chaos_repeats chaos_shortage chaos_one_zone)
  add_test(NAME chaos_tenants COMMAND ${PYTHON3}
    ${CMAKE_CURRENT_SOURCE_DIR}/tenants/campaign.py --rounds 2)
  set_tests_properties(chaos_tenants PROPERTIES
    TIMEOUT 400 LABELS chaos RUN_SERIAL TRUE ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")
  deep_only(chaos_tenants)

  # All features together: tests/mix/README.md. Only the deep tier has fresh seeds.
  set(mix ${CMAKE_CURRENT_SOURCE_DIR}/mix)
  add_test(NAME mix_coverage COMMAND ${PYTHON3} ${mix}/test_coverage.py)
  add_test(NAME mix_short COMMAND ${PYTHON3} ${mix}/run --seed 1 --runs 2 --minutes 0.75)
  add_test(NAME mix_long COMMAND ${PYTHON3} ${mix}/run --minutes 15)
  set_tests_properties(mix_coverage mix_short mix_long PROPERTIES
    TIMEOUT 1800 LABELS mix COST 100 ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")
  deep_only(mix_long)

  # One test for each PLANTED(name) in the product: the campaign must find it.
  if(PLANTED_BUGS)
    execute_process(
      COMMAND grep -rhoP --include=*.c "PLANTED\\(\\K\\w+"
        admin base broker cluster plugins storage
      WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} OUTPUT_VARIABLE bugs
      COMMAND_ERROR_IS_FATAL ANY)
    string(REGEX MATCHALL "[^\n]+" bugs "${bugs}")
    list(REMOVE_DUPLICATES bugs)
    foreach(bug ${bugs})
      add_test(NAME planted_${bug} COMMAND ${PYTHON3}
        ${CMAKE_CURRENT_SOURCE_DIR}/chaos/run --planted ${bug})
      set_tests_properties(planted_${bug} PROPERTIES TIMEOUT 900 LABELS planted)
    endforeach()
  endif()

  # The dashboard, in a browser.
  add_test(NAME dashboard
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/dashboard/test_dashboard.py)
  add_test(NAME dashboard_trouble
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/dashboard/test_trouble.py)
  add_test(NAME dashboard_proxy
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/dashboard/test_behind_proxy.py)
  add_test(NAME dashboard_queues
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/dashboard/test_queues.py)
  add_test(NAME dashboard_tasks
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/dashboard/test_tasks.py)
  foreach(name actions lists facts)
    add_test(NAME dashboard_${name}
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/dashboard/test_${name}.py)
  endforeach()
  set_tests_properties(dashboard dashboard_trouble dashboard_proxy dashboard_queues dashboard_tasks
    dashboard_actions dashboard_lists dashboard_facts
    PROPERTIES TIMEOUT 800 LABELS system
    PROCESSORS 3 ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")

  # Every statement of the standards, over every transport.
  add_test(NAME conformance_table
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/conformance/table.py --check)
  set_tests_properties(conformance_table PROPERTIES TIMEOUT 60
    LABELS conformance)
  foreach(transport tcp tls ws wss unix)
    add_test(NAME conformance_${transport}
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/conformance/run.py)
    set_tests_properties(conformance_${transport} PROPERTIES TIMEOUT 400
      LABELS conformance
      ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>;AVOCET_TRANSPORT=${transport}")
  endforeach()
  rotate(transport conformance_ws conformance_unix)
  deep_only(conformance_tls conformance_wss)
  add_label(other_transport conformance_tls conformance_ws conformance_wss
    conformance_unix)

  # What operators get: the package, its files, a node as a service.
  process_tests(deploy names)
  foreach(name ${names})
    add_test(NAME deploy_${name}
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/deploy/test_${name}.py -v)
    set_tests_properties(deploy_${name} PROPERTIES TIMEOUT 400 LABELS deploy
      ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>;AVOCET_BUILD=${CMAKE_BINARY_DIR}")
  endforeach()

  add_test(NAME containers_kubelet
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/containers/test_kubelet.py -v)
  set_tests_properties(containers_kubelet PROPERTIES TIMEOUT 3600 LABELS kubernetes
    RUN_SERIAL TRUE ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")
  deep_only(containers_kubelet)

  deep_only(deploy_kubernetes deploy_chart_jobs deploy_install system_detours)
  set_tests_properties(deploy_chart deploy_install deploy_kubernetes PROPERTIES TIMEOUT 800)
  deep_only(deploy_new_ca deploy_host_changes)
  set_tests_properties(deploy_restore deploy_new_ca deploy_host_changes PROPERTIES TIMEOUT 800)
  set_tests_properties(deploy_upgrade PROPERTIES PROCESSORS 3)
  deep_only(deploy_loads_upgrade)
  set_tests_properties(deploy_loads_upgrade PROPERTIES TIMEOUT 1200 ENVIRONMENT
    "AVOCETD=$<TARGET_FILE:avocetd>;FAULTY_DISK_LIBRARY=$<TARGET_FILE:faulty_disk>")

  # Real clients, and Debian's Mosquitto beside it.
  process_tests(interop names)
  foreach(name ${names})
    add_test(NAME interop_${name}
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/interop/test_${name}.py -v)
    set_tests_properties(interop_${name} PROPERTIES TIMEOUT 400 LABELS interop
      ENVIRONMENT "AVOCETD=$<TARGET_FILE:avocetd>")
  endforeach()

  set_tests_properties(interop_order PROPERTIES TIMEOUT 1800 ENVIRONMENT
    "AVOCETD=$<TARGET_FILE:avocetd>;FAULTY_DISK_LIBRARY=$<TARGET_FILE:faulty_disk>")

  # The four main uses: deploy three nodes, scale consumers, schedule time-outs, manage over HTTP.
  first_tier(system_cluster system_node system_readme conformance_tcp conformance_table)
  first_tier(system_groups system_work_queues system_durable_queues system_library_workers)
  first_tier(system_group_kinds)
  first_tier(system_delayed system_timeout_names system_timeout_guards system_shop system_shop_libraries)
  first_tier(system_admin system_admin_queues system_admin_timeouts)
  first_tier(system_harness system_syncs)
  first_tier(system_month mix_short mix_coverage)

  # The most expensive files take turns, so that the second tier keeps to its time.
  deep_only(system_proxy_suites)
  rotate(proxies system_proxy dashboard_proxy)
  rotate(pages dashboard_queues dashboard_trouble dashboard_tasks)
  rotate(sweeps dashboard dashboard_actions dashboard_lists dashboard_facts)
  rotate(artifacts deploy_chart deploy_chart_check deploy_files)
  rotate(libraries system_library_answers system_library_application system_library_programs
    system_library_results)
  rotate(monitoring system_monitor_sums system_prometheus)
  rotate(operations system_admin_operate system_resources)
  rotate(disks system_storage system_disk_bounds system_disk_shortage system_damaged_disks)
  rotate(loads system_broadcast system_slow_nodes system_growth system_large_lists
    system_generated_loads)
  rotate(programs interop_examples interop_mosquitto_twin interop_failover interop_libraries
    interop_transports)
  rotate(releases deploy_fixtures deploy_stored_cases deploy_rollback)
  rotate(floods abuse_flood abuse_transports)

  # In the deep tier, each shop runs through every fault, and a pool has 5,000 connections.
  set_tests_properties(system_shop system_shop_libraries system_connections PROPERTIES TIMEOUT 900)
  # There, these start a cluster for each shortage.
  set_tests_properties(system_disk_bounds system_draining system_shortages PROPERTIES TIMEOUT 900)
  deep_only(system_stuck_nodes)
  # Alone, because starved nodes lose their leases over its messages of 16 MB.
  set_tests_properties(system_stuck_nodes PROPERTIES TIMEOUT 1800 RUN_SERIAL TRUE)

  # Long tests start first, so that short ones fill the gaps at the end. The longest,
  # and those that take several slots, must not wait until the very end.
  set_tests_properties(system_admin system_admin_operate system_backlog
    system_clean_sessions system_cluster system_delayed system_groups
    system_resources system_storage deploy_chart deploy_files interop_failover
    interop_libraries interop_mosquitto_twin system_self_service deploy_fixtures
    deploy_rollback system_shop system_group_kinds system_queue_life system_groups_in_memory
    interop_migration PROPERTIES COST 50)
  set_tests_properties(dashboard deploy_upgrade conformance_tcp conformance_tls
    conformance_ws conformance_wss conformance_unix PROPERTIES COST 200)
  set_tests_properties(dashboard_trouble dashboard_proxy dashboard_queues dashboard_tasks
    PROPERTIES COST 250)

  # The process tests that the stage asan runs.
  add_label(asan conformance_tcp system_rights abuse_transports)
endif()

# Deterministic simulation.
file(GLOB_RECURSE sim_sources CONFIGURE_DEPENDS sim/*.c)
if(sim_sources)
  # fuzz_session shares these objects; it has its own entry point and ACL.
  list(FILTER sim_sources EXCLUDE REGEX "sim_(main|mqtt_rights)\\.c")
  add_library(sim_objects OBJECT ${sim_sources})
  target_link_libraries(sim_objects PUBLIC state_checks broker)
  add_executable(sim sim/sim_main.c sim/sim_mqtt_rights.c)
  target_link_libraries(sim PRIVATE sim_objects ${allocator})
  # tests/run.sh runs these at idle priority, where they can wait for hours. So the limit that ends
  # an endless loop is on their CPU time.
  function(simulation name)
    add_test(NAME sim_${name} COMMAND prlimit --cpu=3600 $<TARGET_FILE:sim> ${ARGN})
    set_tests_properties(sim_${name} PROPERTIES TIMEOUT 86400 LABELS sim)
  endfunction()
  # Consecutive seeds from AVOCET_TEST_SEED on, in parts, so that all cores have
  # some: 50, and 2,050 more in the deep tier.
  foreach(part RANGE 1 42)
    math(EXPR skip "(${part} - 1) * 50")
    simulation(part_${part} --skip ${skip} --seeds 50)
    if(part GREATER 1)
      deep_only(sim_part_${part})
    endif()
  endforeach()
  simulation(again --file ${CMAKE_CURRENT_SOURCE_DIR}/sim/seeds.txt)
  simulation(twice --seeds 8 --twice)
  add_label(asan sim_again)
  if(SANITIZE)
    deep_only(sim_again)
  endif()
  simulation(shortages --machine shortages --seeds 20)
  simulation(many_shortages --machine shortages --skip 20 --seeds 2000)
  simulation(flood --machine progress --nodes 3 --first 3 --scenario flood,restart,all)
  deep_only(sim_many_shortages sim_flood)
endif()

# Sanitizers and the coverage counters make a program several times slower.
if(SANITIZE OR COVERAGE)
  get_directory_property(all_tests TESTS)
  foreach(name ${all_tests})
    get_test_property(${name} TIMEOUT seconds)
    math(EXPR seconds "${seconds} * 9 / 4")
    set_tests_properties(${name} PROPERTIES TIMEOUT ${seconds})
  endforeach()
endif()
if(SANITIZE MATCHES "thread" AND TEST system_broadcast)
  # Beside other clusters, these no longer get the CPU time that they assume.
  set_tests_properties(system_admin_emqx system_admin_operate system_backlog system_bridge_refusals
    system_broadcast system_clean_sessions system_connections system_damaged_disks
    system_delayed_search system_detours system_disk_bounds system_disk_budget system_faults_2
    system_faults_3 system_full_moves system_full_remedies system_gate system_keys
    system_large_lists system_letter_replay system_proxy_suites system_queue_life
    system_side_lanes system_timeouts_full_disk
    PROPERTIES RUN_SERIAL TRUE)
  # librdkafka starts C11 threads, in which gcc's ThreadSanitizer crashes.
  set_tests_properties(sinks_kafka PROPERTIES DISABLED TRUE)
  set_property(TEST sinks_broker sinks_identity sinks_presence_events APPEND PROPERTY
    ENVIRONMENT AVOCET_NO_KAFKA=1)
endif()

# The load generator of tests/bench, and what a broker is measured against.
file(GLOB mqttload_sources CONFIGURE_DEPENDS bench/mqttload/*.c)
if(mqttload_sources)
  add_executable(mqttload ${mqttload_sources})
  target_include_directories(mqttload PRIVATE ${PROJECT_SOURCE_DIR})
  target_compile_definitions(mqttload PRIVATE _GNU_SOURCE)
  target_compile_options(mqttload PRIVATE -O2 -Werror=implicit-function-declaration)
  target_link_libraries(mqttload PRIVATE OpenSSL::SSL OpenSSL::Crypto
    Threads::Threads)
  add_executable(relay bench/relay.c)
  target_link_libraries(relay PRIVATE flags)
  add_executable(keyload bench/keyload.c)
  target_link_libraries(keyload PRIVATE flags OpenSSL::SSL)

  if(TARGET avocetd AND NOT SANITIZE)
    # The bystander's limit allows for a busy machine.
    add_test(NAME bench_tenfold
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/bench/tenfold.py --wait-ms 500)
    set_tests_properties(bench_tenfold PROPERTIES TIMEOUT 1800 LABELS bench
      RUN_SERIAL TRUE ENVIRONMENT
      "AVOCETD=$<TARGET_FILE:avocetd>;MQTTLOAD=$<TARGET_FILE:mqttload>")
    deep_only(bench_tenfold)
  endif()

  # What a message costs, in instructions. Other load makes the batches smaller
  # and the count higher.
  find_program(VALGRIND valgrind)
  if(VALGRIND AND TARGET avocetd AND NOT SANITIZE)
    add_test(NAME bench_instructions
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/bench/instructions.py
        --check)
    set_tests_properties(bench_instructions PROPERTIES TIMEOUT 300 LABELS bench
      RUN_SERIAL TRUE COST 300 ENVIRONMENT
      "AVOCETD=$<TARGET_FILE:avocetd>;MQTTLOAD=$<TARGET_FILE:mqttload>")
  endif()
endif()

# Fuzz targets: with FUZZ (clang) each is fuzzed for a moment; else it is fed
# with the vectors and its seeds by the same entry point.
# Each links the daemon's libraries and the helpers in fuzz/. A target named
# fuzz_PLUGIN or fuzz_PLUGIN_* also links the objects of that shared plugin.
file(GLOB_RECURSE fuzz_sources CONFIGURE_DEPENDS fuzz/fuzz_*.c)
file(GLOB fuzz_helpers CONFIGURE_DEPENDS fuzz/*.c)
list(FILTER fuzz_helpers EXCLUDE REGEX "/(fuzz_[^/]*|replay_main|scene[^/]*)\\.c$")
add_library(fuzz_support STATIC ${fuzz_helpers})
target_link_libraries(fuzz_support PUBLIC test_support broker)
# The scene replaces functions of storage/, so only its users may link it.
add_library(fuzz_scene OBJECT fuzz/scene.c fuzz/scene_state.c)
target_link_libraries(fuzz_scene PUBLIC state_checks broker)
if(NOT FUZZ)
  target_sources(fuzz_support PRIVATE fuzz/replay_main.c)
endif()
foreach(file ${fuzz_sources})
  get_filename_component(name ${file} NAME_WE)
  string(REPLACE "fuzz_" "" decoder ${name})
  if(FUZZ)
    add_executable(${name} ${file})
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    add_test(NAME ${name}
      COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/run --seconds 1
        ${decoder})
  else()
    add_executable(${name} ${file})
    file(GLOB seeds CONFIGURE_DEPENDS fuzz/seeds/${decoder})
    add_test(NAME ${name}
      COMMAND ${name} ${PROJECT_SOURCE_DIR}/tests/vectors ${seeds})
  endif()
  set_tests_properties(${name} PROPERTIES TIMEOUT 120 LABELS fuzz
    FAIL_REGULAR_EXPRESSION "ERROR: [A-Za-z]+Sanitizer|runtime error:")
  target_link_libraries(${name} PRIVATE fuzz_support admin_http admin_client)
  file(STRINGS ${file} uses_scene REGEX "#include .*scene\\.h")
  if(uses_scene)
    target_link_libraries(${name} PRIVATE fuzz_scene)
  endif()
  string(REGEX REPLACE "_.*" "" plugin ${decoder})
  if(TARGET ${plugin}_plugin)
    target_link_libraries(${name} PRIVATE ${plugin}_objects)
  endif()
endforeach()
if(FUZZ)
  add_test(NAME fuzz_longer
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/run --seconds 10)
  set_tests_properties(fuzz_longer PROPERTIES TIMEOUT 1800 LABELS fuzz RUN_SERIAL TRUE)
  deep_only(fuzz_longer)
  # Its seeds alone take two minutes of CPU time. libFuzzer detects a hanging input.
  set_tests_properties(fuzz_session PROPERTIES TIMEOUT 360)
  deep_only(fuzz_session)
endif()
target_link_libraries(fuzz_session PRIVATE sim_objects)
target_sources(fuzz_skips PRIVATE ${PROJECT_SOURCE_DIR}/admin/avocetd/skips.c)
add_dependencies(fuzz_sink_definition sink_http_plugin) # which it loads
target_link_libraries(fuzz_sink_otlp PRIVATE sink_otlp base)
target_link_libraries(fuzz_sink_settings PRIVATE sink_http sink_postgresql sink_kafka base)

# The first tier builds these first, and the unit tests while the process tests run.
get_directory_property(process_test_programs BUILDSYSTEM_TARGETS)
list(FILTER process_test_programs EXCLUDE REGEX "_test_|^fuzz_|^sim|^broker_state_recorded$")
add_custom_target(process_test_programs)
add_dependencies(process_test_programs ${process_test_programs})
