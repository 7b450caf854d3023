# SPDX-License-Identifier: Apache-2.0
# Third-party libraries as dep_* targets: from the system by pkg-config, or from TIDEGATE_DEPS where
# scripts/setup built them from a newer source package.
find_package(PkgConfig REQUIRED)
set(SETUP_HINT "run scripts/setup (it installs what is missing)")

# Defines dep_<name> from the first available pkg-config module.
function(tidegate_pkg name)
  foreach(module IN LISTS ARGN)
    pkg_check_modules(pc_${name} QUIET IMPORTED_TARGET GLOBAL "${module}")
    if(pc_${name}_FOUND)
      add_library(dep_${name} INTERFACE)
      target_link_libraries(dep_${name} INTERFACE PkgConfig::pc_${name})
      return()
    endif()
  endforeach()
  message(FATAL_ERROR "library not found (pkg-config: ${ARGN}); ${SETUP_HINT}")
endfunction()

# Defines dep_<name> from a static library and headers in TIDEGATE_DEPS.
function(tidegate_built name)
  add_library(dep_${name} INTERFACE)
  target_include_directories(dep_${name} SYSTEM INTERFACE "${TIDEGATE_DEPS}/include")
  target_link_libraries(dep_${name} INTERFACE "${TIDEGATE_DEPS}/lib/lib${name}.a" ${ARGN})
endfunction()

# Defines dep_<name> by header and library name, for packages without a usable .pc file.
function(tidegate_found name header)
  find_path(FOUND_${name}_INCLUDE ${header})
  find_library(FOUND_${name}_LIBRARY NAMES ${ARGN})
  if(NOT FOUND_${name}_INCLUDE OR NOT FOUND_${name}_LIBRARY)
    message(FATAL_ERROR "library not found: ${name} (${header}); ${SETUP_HINT}")
  endif()
  add_library(dep_${name} INTERFACE)
  target_include_directories(dep_${name} SYSTEM INTERFACE "${FOUND_${name}_INCLUDE}")
  target_link_libraries(dep_${name} INTERFACE "${FOUND_${name}_LIBRARY}")
endfunction()

tidegate_pkg(uv libuv)
tidegate_pkg(lmdb lmdb)
# Debian 13's msgpack-c.pc names a relative include directory, which CMake rejects.
tidegate_found(msgpack msgpack.h msgpack-c msgpackc)
tidegate_pkg(lz4 liblz4)
tidegate_pkg(zstd libzstd)
tidegate_pkg(zlib zlib)
tidegate_pkg(xxhash libxxhash)
tidegate_pkg(inih inih)
tidegate_pkg(crypto libcrypto)
tidegate_pkg(ssl libssl)
tidegate_pkg(sodium libsodium)
tidegate_pkg(archive libarchive)
tidegate_pkg(curl libcurl)
tidegate_pkg(expat expat)
tidegate_pkg(rdkafka rdkafka>=2.0.2)
tidegate_pkg(edit libedit)
tidegate_pkg(pcre2 libpcre2-8)

find_program(LEMON lemon)
if(NOT LEMON)
  message(FATAL_ERROR "the parser generator lemon was not found; ${SETUP_HINT}")
endif()

find_file(CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js)
if(NOT CHART_JS)
  message(FATAL_ERROR "Chart.js 3 was not found (libjs-chart.js, or -DCHART_JS=DIR/chart.min.js); "
                      "${SETUP_HINT}")
endif()

# consensus/libraft_compat works around defects of this exact raft release, relying on its private
# structures and trace messages. Review those workarounds before changing the version.
set(RAFT_REQUIRED 0.22.1)
if(EXISTS "${TIDEGATE_DEPS}/lib/libraft.a")
  file(STRINGS "${TIDEGATE_DEPS}/lib/pkgconfig/raft.pc" raft_version REGEX "^Version:")
  string(REGEX REPLACE "^Version:[ \t]*" "" raft_version "${raft_version}")
  set(raft_from "${TIDEGATE_DEPS}")
  tidegate_built(raft dep_uv dep_lz4)
else()
  pkg_check_modules(pc_raft QUIET IMPORTED_TARGET GLOBAL raft)
  if(NOT pc_raft_FOUND)
    message(FATAL_ERROR "raft ${RAFT_REQUIRED} not found in ${TIDEGATE_DEPS} or the "
                        "system; ${SETUP_HINT}")
  endif()
  set(raft_version "${pc_raft_VERSION}")
  set(raft_from "the system")
  # Prefer the static library: the shared one hides raft_version_number().
  tidegate_found(raft raft.h libraft.a raft)
  target_link_libraries(dep_raft INTERFACE dep_uv dep_lz4)
endif()
if(NOT raft_version VERSION_EQUAL RAFT_REQUIRED)
  message(FATAL_ERROR "found raft ${raft_version} in ${raft_from}, but exactly ${RAFT_REQUIRED} is "
                      "required; ${SETUP_HINT}")
endif()
message(STATUS "raft ${raft_version} from ${raft_from}")

if(EXISTS "${TIDEGATE_DEPS}/lib/libyyjson.a")
  tidegate_built(yyjson)
else()
  tidegate_found(yyjson yyjson.h yyjson)
endif()

if(NOT EXISTS "${TIDEGATE_DEPS}/lib/libnanoarrow.a")
  message(FATAL_ERROR "nanoarrow not found in ${TIDEGATE_DEPS}; ${SETUP_HINT}")
endif()
tidegate_built(nanoarrow)

# Debian 12 has no llhttp library, so compile the C files that node-llhttp installs.
find_library(LLHTTP_LIBRARY llhttp)
find_path(LLHTTP_INCLUDE llhttp.h PATHS /usr/share/include/llhttp)
find_path(LLHTTP_SOURCES llhttp.c PATHS /usr/share/llhttp NO_DEFAULT_PATH)
add_library(dep_llhttp INTERFACE)
if(LLHTTP_LIBRARY AND LLHTTP_INCLUDE)
  target_include_directories(dep_llhttp SYSTEM INTERFACE "${LLHTTP_INCLUDE}")
  target_link_libraries(dep_llhttp INTERFACE "${LLHTTP_LIBRARY}")
elseif(LLHTTP_SOURCES AND LLHTTP_INCLUDE)
  add_library(llhttp_from_source STATIC "${LLHTTP_SOURCES}/api.c" "${LLHTTP_SOURCES}/http.c"
                                        "${LLHTTP_SOURCES}/llhttp.c")
  target_include_directories(llhttp_from_source SYSTEM PUBLIC "${LLHTTP_INCLUDE}")
  target_compile_options(llhttp_from_source PRIVATE -w)
  target_link_libraries(dep_llhttp INTERFACE llhttp_from_source)
else()
  message(FATAL_ERROR "llhttp not found (libllhttp-dev or node-llhttp); ${SETUP_HINT}")
endif()
