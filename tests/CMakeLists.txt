# SPDX-License-Identifier: Apache-2.0
# Every test_*.c below unit/, sim/ and integration/ is one executable and one ctest. A test links the
# modules whose headers it (or the helper of tests/lib it uses) includes.
pkg_check_modules(pc_cmocka QUIET IMPORTED_TARGET GLOBAL cmocka)
find_package(Python3 COMPONENTS Interpreter)
if(NOT pc_cmocka_FOUND)
  message(STATUS "cmocka not found: tests are left out (scripts/setup test installs it)")
  return()
endif()

# Each helper is a library of its own, tg_tests_<name>: a broken one only stops the tests that use
# it. tg_tests_lib is all of tests/lib.
add_library(tg_tests_lib INTERFACE)
file(GLOB helpers CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/lib/*.c"
     "${CMAKE_CURRENT_SOURCE_DIR}/sim/*.c")
list(FILTER helpers EXCLUDE REGEX "/sim/test_[^/]*\\.c$")
foreach(source IN LISTS helpers)
  get_filename_component(name "${source}" NAME_WE)
  add_library(tg_tests_${name} STATIC "${source}")
  target_link_libraries(tg_tests_${name} PUBLIC tidegate_flags tidegate_test_flags
                        PkgConfig::pc_cmocka)
  if(source MATCHES "/lib/")
    target_link_libraries(tg_tests_lib INTERFACE tg_tests_${name})
  endif()
endforeach()
foreach(source IN LISTS helpers)
  get_filename_component(name "${source}" NAME_WE)
  string(REGEX REPLACE "\\.c$" ".h" header "${source}")
  tidegate_link_included(tg_tests_${name} PUBLIC "${source}" "${header}")
endforeach()

# The sanitizers slow a program down, the one for threads most.
set(TIMEOUT_FACTOR 1)
if(SANITIZE MATCHES "thread")
  set(TIMEOUT_FACTOR 8)
elseif(SANITIZE OR FUZZ)
  set(TIMEOUT_FACTOR 3)
endif()

# tidegate_test(NAME SOURCE LABEL TIMEOUT), the time in seconds
function(tidegate_test name source label timeout)
  math(EXPR timeout "${timeout} * ${TIMEOUT_FACTOR}")
  add_executable(${name} "${source}")
  tidegate_faults("${source}")
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/bin/tests")
  target_link_libraries(${name} PRIVATE tidegate_flags tidegate_test_flags
                        PkgConfig::pc_cmocka)
  tidegate_link_included(${name} PRIVATE "${source}")
  if(label STREQUAL "integration")
    tidegate_processes(${name} ${timeout} "$<TARGET_FILE:${name}>")
  else()
    add_test(NAME ${name} COMMAND ${name})
    set_tests_properties(${name} PROPERTIES LABELS ${label} TIMEOUT ${timeout}
      ENVIRONMENT "TIDEGATE_BIN=${CMAKE_BINARY_DIR}/bin;TIDEGATE_SOURCE=${CMAKE_SOURCE_DIR}")
  endif()
  add_dependencies(check_${label} ${name})
endfunction()

# What starts processes runs beside other tests in a network of its own. Where that cannot be made
# (it wants root), each of them runs alone.
set(alone "${CMAKE_CURRENT_SOURCE_DIR}/lib/alone.sh")
execute_process(COMMAND ${CMAKE_COMMAND} -E env TIDEGATE_TEST_ALONE=can "${alone}"
                RESULT_VARIABLE crowded OUTPUT_QUIET ERROR_QUIET)
if(crowded)
  set(alone "")
endif()

# tidegate_processes(NAME TIMEOUT COMMAND...): a test that starts processes.
function(tidegate_processes name timeout)
  add_test(NAME ${name} COMMAND ${alone} ${ARGN})
  # 77: something that the test wants (root, a tool) is not there, and it says what.
  set_tests_properties(${name} PROPERTIES LABELS integration TIMEOUT ${timeout}
    SKIP_RETURN_CODE 77
    ENVIRONMENT "TIDEGATE_BIN=${CMAKE_BINARY_DIR}/bin;TIDEGATE_SOURCE=${CMAKE_SOURCE_DIR}")
  if(NOT alone)
    set_tests_properties(${name} PROPERTIES RUN_SERIAL TRUE)
  endif()
endfunction()

foreach(label unit sim integration fuzz)
  add_custom_target(check_${label})
endforeach()
add_dependencies(check_integration programs)

file(GLOB_RECURSE sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/unit/test_*.c")
foreach(source IN LISTS sources)
  file(RELATIVE_PATH path "${CMAKE_CURRENT_SOURCE_DIR}/unit" "${source}")
  get_filename_component(folder "${path}" DIRECTORY)
  get_filename_component(stem "${path}" NAME_WE)
  string(REGEX REPLACE "^test_" "" stem "${stem}")
  string(REPLACE "/" "_" flat "${folder}")
  string(REGEX REPLACE "^_" "" name "${flat}_${stem}")
  tidegate_test(test_${name} "${source}" unit 60)
  # The foreign libraries of the module that the test belongs to, which it may ask directly.
  get_property(foreign GLOBAL PROPERTY "TIDEGATE_FOREIGN_tg_${flat}")
  target_link_libraries(test_${name} PRIVATE ${foreign})
endforeach()

file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/sim/test_*.c")
# Its threads are coroutines of one: nothing for the sanitizer of threads, which wants their names.
if(SANITIZE MATCHES "thread")
  list(FILTER sources EXCLUDE REGEX "/test_(cluster|disk|seeds)\\.c$")
endif()
foreach(source IN LISTS sources)
  get_filename_component(stem "${source}" NAME_WE)
  string(REGEX REPLACE "^test_" "" stem "${stem}")
  tidegate_test(test_sim_${stem} "${source}" sim 300)
  # A simulated process that is killed leaves what it had allocated.
  if(stem MATCHES "^(cluster|disk|seeds)$")
    set_property(TEST test_sim_${stem} APPEND PROPERTY ENVIRONMENT
      "ASAN_OPTIONS=detect_leaks=0:abort_on_error=1")
  endif()
endforeach()

file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/integration/test_*.c")
foreach(source IN LISTS sources)
  get_filename_component(stem "${source}" NAME_WE)
  string(REGEX REPLACE "^test_" "" stem "${stem}")
  tidegate_test(test_integration_${stem} "${source}" integration 300)
endforeach()

if(Python3_FOUND)
  add_test(NAME test_tidy COMMAND Python3::Interpreter "${CMAKE_CURRENT_SOURCE_DIR}/tidy.py"
           "${CMAKE_SOURCE_DIR}")
  add_test(NAME test_tidy_itself COMMAND Python3::Interpreter
           "${CMAKE_CURRENT_SOURCE_DIR}/tidy.py" --self-test)
  add_test(NAME test_chaos_itself COMMAND Python3::Interpreter
           "${CMAKE_CURRENT_SOURCE_DIR}/chaos/test_checks.py")
  add_test(NAME test_failpoints_itself COMMAND Python3::Interpreter
           "${CMAKE_CURRENT_SOURCE_DIR}/failpoints/failpoints.py" --self-test)
  add_test(NAME test_reliability COMMAND Python3::Interpreter
           "${CMAKE_CURRENT_SOURCE_DIR}/reliability.py")
  set_tests_properties(test_tidy test_tidy_itself test_chaos_itself test_failpoints_itself
    test_reliability PROPERTIES LABELS unit
    TIMEOUT 60)
  # Neither failpoints nor planted faults in what is shipped.
  if(NOT FAILPOINTS AND MUTANT EQUAL 0)
    add_test(NAME test_release COMMAND Python3::Interpreter "${CMAKE_CURRENT_SOURCE_DIR}/release.py"
             "${CMAKE_BINARY_DIR}/bin")
    set_tests_properties(test_release PROPERTIES LABELS integration TIMEOUT 60)
  endif()
  # Preloaded into the nodes: clocks that jump, syncs that fail.
  add_library(chaos_faults MODULE chaos/faults.c)
  target_link_libraries(chaos_faults PRIVATE tidegate_flags ${CMAKE_DL_LIBS})
  target_compile_options(chaos_faults PRIVATE -fno-sanitize=all)
  target_link_options(chaos_faults PRIVATE -fno-sanitize=all)
  set_target_properties(chaos_faults PROPERTIES LIBRARY_OUTPUT_DIRECTORY
                        "${CMAKE_BINARY_DIR}/bin/tests")
  # Two minutes or so; by hand, hours of it.
  # Each kind of fault at least once, except that participants are exchanged by hand only.
  # How fast commits come is measured by hand, too: other work on the machine is no fault.
  set(chaos_how --rounds 5 --seconds 9 --before 0 --kinds
      members,kill,pause,partition,flaky,reset,slow,delay,swizzle,disk,slowdisk,sync,clock,storm)
  if(SANITIZE OR FUZZ)
    set(chaos_how --rounds 1 --seconds 15 --slow ${TIMEOUT_FACTOR} --writers 6
        --before 0 --kinds swizzle,storm,kill)
  endif()
  add_test(NAME test_chaos COMMAND Python3::Interpreter "${CMAKE_CURRENT_SOURCE_DIR}/chaos/chaos.py"
           --bin "${CMAKE_BINARY_DIR}/bin" --seed 1 ${chaos_how})
  set_tests_properties(test_chaos PROPERTIES LABELS integration TIMEOUT 600 RUN_SERIAL TRUE)
endif()

# What is preloaded into programs to let their calls fail (not together with sanitizers).
if(NOT SANITIZE AND NOT FUZZ)
  add_library(tidegate_shim SHARED "${CMAKE_CURRENT_SOURCE_DIR}/sweep/shim.c")
  set_target_properties(tidegate_shim PROPERTIES C_EXTENSIONS ON
                        LIBRARY_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/bin/tests")
  target_compile_options(tidegate_shim PRIVATE -fno-builtin)
  target_link_libraries(tidegate_shim PRIVATE tidegate_flags dl)
  # A wall clock for each process: test_case_clocks preloads it.
  add_library(tidegate_wall_shim SHARED "${CMAKE_CURRENT_SOURCE_DIR}/clock/wall_shim.c")
  set_target_properties(tidegate_wall_shim PROPERTIES LIBRARY_OUTPUT_DIRECTORY
                        "${CMAKE_BINARY_DIR}/bin/tests")
  target_compile_definitions(tidegate_wall_shim PRIVATE _GNU_SOURCE)
  target_link_libraries(tidegate_wall_shim PRIVATE dl)
  add_dependencies(check_integration tidegate_wall_shim)
  add_executable(log_replay "${CMAKE_CURRENT_SOURCE_DIR}/sweep/log_replay.c")
  set_target_properties(log_replay PROPERTIES
                        RUNTIME_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/bin/tests")
  get_property(foreign GLOBAL PROPERTY TIDEGATE_FOREIGN_tg_coordinator_consensus)
  target_link_libraries(log_replay PRIVATE tidegate_flags ${foreign})
  tidegate_link_included(log_replay PRIVATE "${CMAKE_CURRENT_SOURCE_DIR}/sweep/log_replay.c")
  add_dependencies(check_integration tidegate_shim log_replay)
  # They have a malloc of their own, so no sanitizer's.
  foreach(side coordinator participant)
    set(name test_memory_${side})
    tidegate_test(${name} "${CMAKE_CURRENT_SOURCE_DIR}/sweep/${name}.c" integration
                  120)
    target_sources(${name} PRIVATE "${CMAKE_CURRENT_SOURCE_DIR}/sweep/memory_sweep.c")
    target_link_libraries(${name} PRIVATE tg_tests_test_dir)
    target_compile_options(${name} PRIVATE -fno-builtin)
  endforeach()
  if(Python3_FOUND)
    set(run 300 "${Python3_EXECUTABLE}")
    set(here "${CMAKE_CURRENT_SOURCE_DIR}")
    set(how --bin "${CMAKE_BINARY_DIR}/bin" --seed 1)
    tidegate_processes(test_powercut ${run} "${here}/powercut/powercut.py" ${how} --cuts 20)
    tidegate_processes(test_powercut_itself ${run} "${here}/powercut/powercut.py" ${how}
                       --cuts 4 --nosync)
    foreach(target participant coordinator)
      tidegate_processes(test_sweep_${target} ${run} "${here}/sweep/sweep.py" ${how}
                         --target ${target} --points 24)
    endforeach()
    tidegate_processes(test_sweep_leader ${run} "${here}/sweep/sweep.py" ${how}
                       --target coordinator --coordinators 3 --give --points 16)
    # A disk that has failed for good: each write of a coordinator that may be the first to tell.
    tidegate_processes(test_sweep_dead_disk ${run} "${here}/sweep/sweep.py" ${how}
                       --target coordinator --kinds write --ways all --points sites)
    tidegate_processes(test_sweep_tool ${run} "${here}/sweep/tool_sweep.py" ${how} --points 60)
    tidegate_processes(test_kill_at_write ${run} "${here}/sweep/kill_at_write.py" ${how}
                       --points 16)
  endif()
endif()

# Fake DNS, preloaded by test_network.py.
add_library(dns_shim MODULE integration/dns_shim.c)
target_link_libraries(dns_shim PRIVATE tidegate_flags ${CMAKE_DL_LIBS})
target_compile_options(dns_shim PRIVATE -fno-sanitize=all)
target_link_options(dns_shim PRIVATE -fno-sanitize=all)
set_target_properties(dns_shim PROPERTIES LIBRARY_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/bin/tests")

# Fuzz targets: with FUZZ=ON real libFuzzer programs; otherwise the same functions replay the
# committed corpus (tests/fuzz/corpus/<name>/) as ordinary tests.
file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/fuzz/fuzz_*.c")
foreach(source IN LISTS sources)
  get_filename_component(name "${source}" NAME_WE)
  string(REGEX REPLACE "^fuzz_" "" stem "${name}")
  if(FUZZ)
    set(target ${name})
    add_executable(${target} "${source}")
    target_link_options(${target} PRIVATE -fsanitize=fuzzer)
    add_dependencies(check_fuzz ${target})
  else()
    set(target replay_${stem})
    add_executable(${target} "${source}" "${CMAKE_SOURCE_DIR}/cmake/fuzz_replay.c")
    add_test(NAME ${target} COMMAND ${target} "${CMAKE_CURRENT_SOURCE_DIR}/fuzz/corpus/${stem}"
             "${CMAKE_CURRENT_SOURCE_DIR}/fuzz/corpus/${name}")
    set_tests_properties(${target} PROPERTIES LABELS unit TIMEOUT 60)
    add_dependencies(check_unit ${target})
  endif()
  set_target_properties(${target} PROPERTIES RUNTIME_OUTPUT_DIRECTORY
                        "${CMAKE_BINARY_DIR}/bin/fuzz")
  target_link_libraries(${target} PRIVATE tidegate_flags tidegate_test_flags)
  tidegate_link_included(${target} PRIVATE "${source}")
endforeach()

# The longest begin first, in seconds as measured, so that no long one is left alone at the end.
function(tidegate_cost seconds)
  foreach(name IN LISTS ARGN)
    if(TEST ${name})
      set_tests_properties(${name} PROPERTIES COST ${seconds})
    endif()
  endforeach()
endfunction()
tidegate_cost(100 test_sim_seeds test_integration_members test_powercut)
tidegate_cost(60 test_integration_coordinator_faults test_integration_case_links
              test_integration_case_stalled test_integration_leftovers test_integration_nodes
              test_integration_case_map_full test_participant_ingest_replicator)
tidegate_cost(30 test_sweep_participant test_sweep_coordinator test_kill_at_write test_sim_cluster
              test_sim_disk test_integration_docs test_integration_gc test_integration_two_phase
              test_integration_failover test_integration_case_disk_full
              test_integration_case_clocks test_integration_limits test_integration_disk_errors
              test_memory_coordinator test_memory_participant)
