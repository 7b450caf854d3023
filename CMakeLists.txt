# SPDX-License-Identifier: Apache-2.0
# Tidegate: one static library per folder ("module"); USES lists the dependencies shown in
# ARCHITECTURE.md. Sources are globbed, so a new file needs no edit here.
cmake_minimum_required(VERSION 3.25)

# Default to a release build. This must be set before project().
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Release or Debug" FORCE)
endif()
project(tidegate VERSION 0.3.0 LANGUAGES C)

list(APPEND CMAKE_MODULE_PATH "${CMAKE_SOURCE_DIR}/cmake")
set(TIDEGATE_DEPS "${CMAKE_SOURCE_DIR}/build/deps"
    CACHE PATH "where scripts/build-libraries put its libraries")
set(SANITIZE "" CACHE STRING "sanitizers: address,undefined or thread")
option(FUZZ "build the libFuzzer targets (clang only)" OFF)
option(COVERAGE "count the executed lines, for gcov (gcc only)" OFF)
option(BENCH "build the benchmarks" OFF)
# Each new compiler brings new warnings, which must not stop a user's build.
set(compiler_of_ci OFF)
if("${CMAKE_C_COMPILER_ID} ${CMAKE_C_COMPILER_VERSION}" MATCHES "^(GNU 12|Clang 14)\\."
   AND CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  set(compiler_of_ci ON)
endif()
option(TIDEGATE_WERROR "treat warnings as errors" ${compiler_of_ci})

include(Flags)        # language, warnings, sanitizers
include(Dependencies) # dep_* targets, one per third-party library
include(Modules)      # tidegate_module(), tidegate_program()
include(Faults)       # FAILPOINTS

# ---- common: shared code; depends on neither server --------------------------------------------
tidegate_module(common/base    FOREIGN dep_yyjson dep_xxhash dep_lz4 dep_inih)
tidegate_module(common/codec   USES common/base FOREIGN dep_msgpack)
tidegate_module(common/types   USES common/codec)
tidegate_module(common/catalog USES common/types FOREIGN dep_xxhash)
tidegate_module(common/expr    USES common/catalog FOREIGN dep_pcre2 dep_crypto dep_zlib)
tidegate_grammar(common/expr sql_grammar)
tidegate_module(common/arrow   USES common/types FOREIGN dep_nanoarrow)
tidegate_module(common/proto   USES common/catalog)
tidegate_module(common/access  USES common/proto FOREIGN dep_crypto)
tidegate_module(common/operation USES common/access)
tidegate_module(common/source  USES common/catalog)
tidegate_module(common/s3      USES common/source FOREIGN dep_curl dep_expat dep_crypto)
tidegate_module(common/select  USES common/expr common/proto)
# At -O2, gcc vectorizes only loops of known length.
set_source_files_properties(common/expr/functions_logic.c common/select/aggregate.c
                            common/arrow/arrow_writer.c participant/block/block_decode.c
                            common/types/vector.c
                            PROPERTIES COMPILE_OPTIONS -ftree-vectorize)
tidegate_module(common/format  USES common/expr common/proto FOREIGN dep_zlib dep_zstd dep_archive)
tidegate_module(common/parquet USES common/format)
tidegate_module(common/net     USES common/base FOREIGN dep_uv dep_ssl dep_crypto)
tidegate_module(common/http    USES common/net FOREIGN dep_uv dep_llhttp)
tidegate_module(common/rpc     USES common/net common/codec FOREIGN dep_uv)
tidegate_module(common/leader  USES common/proto common/rpc)
tidegate_module(common/login   USES common/access common/leader common/http)
set(COMMON common/login common/leader common/proto common/http common/rpc)

# ---- coordinator -------------------------------------------------------------------------------
tidegate_module(coordinator/parser     USES common/expr common/operation common/source)
tidegate_module(coordinator/state      USES common/access)
tidegate_module(coordinator/apply      USES coordinator/state)
tidegate_module(coordinator/snapshot   USES coordinator/state)
tidegate_module(coordinator/consensus/libraft_compat USES common/base FOREIGN dep_raft dep_uv)
tidegate_module(coordinator/consensus  USES coordinator/consensus/libraft_compat coordinator/apply
                                       coordinator/snapshot ${COMMON} FOREIGN dep_raft dep_uv)
tidegate_module(coordinator/link       USES ${COMMON})
tidegate_module(coordinator/health     USES coordinator/state coordinator/link)
tidegate_module(coordinator/daemon     USES coordinator/consensus coordinator/health)
tidegate_module(coordinator/membership USES coordinator/daemon)
tidegate_module(coordinator/archive    USES coordinator/daemon FOREIGN dep_zstd)
tidegate_module(coordinator/txn        USES coordinator/archive)
tidegate_module(coordinator/replica    USES coordinator/txn)
tidegate_module(coordinator/retention  USES coordinator/daemon common/operation)
tidegate_module(coordinator/job        USES coordinator/daemon)
tidegate_module(coordinator/status     USES coordinator/job coordinator/replica common/operation)
tidegate_module(coordinator/ops        USES coordinator/parser coordinator/replica
                                       coordinator/retention coordinator/status common/select)
tidegate_module(coordinator/rpc        USES coordinator/membership coordinator/ops)
tidegate_module(coordinator/core       USES coordinator/rpc)
tidegate_module(coordinator/statement  USES coordinator/rpc common/select)
tidegate_module(coordinator/console    USES common/http)
tidegate_embed(coordinator/console     coordinator/console/web/* "${CHART_JS}")
tidegate_module(coordinator/api        USES coordinator/statement coordinator/console)
tidegate_module(coordinator/mysql      USES coordinator/statement FOREIGN dep_uv)
tidegate_module(coordinator            USES coordinator/core coordinator/api coordinator/mysql FOREIGN dep_uv)
tidegate_program(tidegate-coordinator coordinator)
# Exit when a sync or directory listing fails inside libraft; see libraft_compat/raft_sync.h.
set(RAFT_SYNC_WRAP -Wl,--wrap=fsync,--wrap=fdatasync,--wrap=uv_fs_fsync,--wrap=uv_fs_fdatasync
                   -Wl,--wrap=uv_fs_scandir,--wrap=UvWriterSubmit)
target_link_options(tidegate-coordinator PRIVATE ${RAFT_SYNC_WRAP})

# ---- participant -------------------------------------------------------------------------------
tidegate_module(participant/block    USES common/catalog FOREIGN dep_xxhash dep_lz4)
tidegate_module(participant/convert  USES common/format common/arrow)
tidegate_module(participant/store    USES participant/block ${COMMON} FOREIGN dep_lmdb dep_zstd)
tidegate_module(participant/rowset   USES participant/store)
tidegate_module(participant/tablet   USES participant/rowset)
tidegate_module(participant/compact  USES participant/tablet)
tidegate_module(participant/index    USES common/expr participant/tablet)
tidegate_module(participant/link     USES ${COMMON})
tidegate_module(participant/ingest   USES participant/convert participant/tablet participant/link
                                     common/parquet)
tidegate_module(participant/task     USES participant/ingest)
tidegate_module(participant/task/kafka USES participant/task common/source FOREIGN dep_rdkafka)
tidegate_module(participant/task/object USES participant/task common/s3)
tidegate_module(participant/read     USES common/arrow common/parquet participant/index participant/link)
tidegate_module(participant/sql      USES common/operation common/select participant/ingest
                                          participant/read)
tidegate_module(participant/connector USES common/arrow participant/sql FOREIGN dep_uv)
tidegate_module(participant/iceberg  USES common/catalog)
tidegate_module(participant/lake     USES participant/iceberg participant/read common/s3)
tidegate_module(participant/task/export USES participant/task participant/lake)
tidegate_module(participant/repair   USES participant/tablet participant/link)
tidegate_module(participant/api      USES participant/connector participant/repair participant/task)
tidegate_module(participant          USES participant/api participant/compact participant/task/kafka
                                     participant/task/object participant/task/export FOREIGN dep_uv)
tidegate_program(tidegate-participant participant)

# ---- client ------------------------------------------------------------------------------------
tidegate_module(client               USES common/operation FOREIGN dep_curl dep_crypto)
tidegate_module(client/local_cluster USES client)
tidegate_module(client/import        USES client common/arrow common/parquet)
tidegate_module(client/backup        USES client/import common/arrow common/s3
                                     FOREIGN dep_zstd dep_crypto)
tidegate_module(client/cli           USES client/backup client/local_cluster FOREIGN dep_edit)
tidegate_program(tidegate client/cli)

include(Parquet)
include(Install)

enable_testing()
add_subdirectory(tests)
if(BENCH)
  include(Bench)
endif()
