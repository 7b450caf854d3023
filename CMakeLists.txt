# SPDX-License-Identifier: Apache-2.0
# Tidegate: one static library per folder ("module"); USES lists the dependencies shown in
# ARCHITECTURE.md. Sources are globbed, so a new file needs no edit here.
cmake_minimum_required(VERSION 4.4)

# Default to a release build. This must be set before project().
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Release or Debug" FORCE)
endif()
project(tidegate VERSION 0.6.0 LANGUAGES C)

# A build directory keeps the compiler with which it was first configured.
set(least_GNU 16)
set(least_Clang 22)
if(CMAKE_C_COMPILER_VERSION VERSION_LESS "${least_${CMAKE_C_COMPILER_ID}}")
  message(FATAL_ERROR "GCC ${least_GNU} or clang ${least_Clang} is required, but ${CMAKE_C_COMPILER} "
                      "is version ${CMAKE_C_COMPILER_VERSION}; run `make clean`, and then `make`")
endif()

list(APPEND CMAKE_MODULE_PATH "${CMAKE_SOURCE_DIR}/cmake")
set(TIDEGATE_DEPS "${CMAKE_SOURCE_DIR}/build/deps"
    CACHE PATH "where scripts/build-libraries put its libraries")
set(SANITIZE "" CACHE STRING "sanitizers: address,undefined or thread")
option(FUZZ "build the libFuzzer targets (clang only)" OFF)
option(COVERAGE "count the executed lines, for gcov (gcc only)" OFF)
option(BENCH "build the benchmarks" OFF)
# Each new compiler brings new warnings, which must not stop a user's build.
set(compiler_of_ci OFF)
if("${CMAKE_C_COMPILER_ID} ${CMAKE_C_COMPILER_VERSION}" MATCHES "^(GNU 16|Clang 22)\\."
   AND CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  set(compiler_of_ci ON)
endif()
option(TIDEGATE_WERROR "treat warnings as errors" ${compiler_of_ci})

include(Flags)        # language, warnings, sanitizers
include(Dependencies) # dep_* targets, one per third-party library
include(Modules)      # tidegate_module(), tidegate_program()

# ---- common: shared code; depends on no other folder --------------------------------------------
tidegate_module(common/base      FOREIGN dep_yyjson dep_xxhash dep_lz4 dep_inih)
tidegate_module(common/codec     USES common/base FOREIGN dep_msgpack)
tidegate_module(common/types     USES common/codec FOREIGN dep_yyjson)
tidegate_module(common/catalog   USES common/types FOREIGN dep_xxhash)
tidegate_module(common/proto     USES common/catalog)
tidegate_module(common/access    USES common/proto FOREIGN dep_crypto)
tidegate_module(common/operation USES common/access)
tidegate_module(common/source    USES common/catalog)
tidegate_module(common/s3        USES common/source FOREIGN dep_curl dep_expat dep_crypto)
tidegate_module(common/net       USES common/base FOREIGN dep_uv dep_ssl dep_crypto)
tidegate_module(common/http      USES common/net FOREIGN dep_uv dep_llhttp)
tidegate_module(common/rpc       USES common/net common/codec FOREIGN dep_uv)
tidegate_module(common/leader    USES common/proto common/rpc)
tidegate_module(common/login     USES common/access common/leader common/http)
tidegate_module(common/thread_start USES common/base) # see tidegate_report_crashes()
set(COMMON common/login common/leader common/proto common/http common/rpc)

# ---- sql: parsing and evaluation ----------------------------------------------------------------
tidegate_module(sql/expr   USES common/catalog FOREIGN dep_pcre2 dep_utf8proc dep_crypto dep_zlib)
tidegate_module(sql/select USES sql/expr common/proto)
tidegate_module(sql/parser USES sql/expr common/operation common/source)
tidegate_grammar(sql/expr sql_grammar)

# ---- formats: rows as they arrive and leave -----------------------------------------------------
tidegate_module(formats/arrow   USES common/types FOREIGN dep_nanoarrow)
tidegate_module(formats/text    USES sql/expr common/proto FOREIGN dep_zlib dep_zstd dep_archive
                                dep_utf8proc)
tidegate_module(formats/parquet USES formats/text)
tidegate_module(formats/convert USES formats/text formats/arrow)
tidegate_module(formats/result  USES formats/arrow sql/select)
tidegate_module(formats/iceberg USES common/catalog)

# ---- coordinator --------------------------------------------------------------------------------
tidegate_module(coordinator/machine/state    USES common/access)
tidegate_module(coordinator/machine/apply    USES coordinator/machine/state)
tidegate_module(coordinator/machine/snapshot USES coordinator/machine/state)

tidegate_module(coordinator/consensus/libraft_compat USES common/base FOREIGN dep_raft dep_uv)
tidegate_module(coordinator/consensus USES coordinator/consensus/libraft_compat
                                      coordinator/machine/apply coordinator/machine/snapshot
                                      ${COMMON} FOREIGN dep_raft dep_uv)

tidegate_module(coordinator/leader/link       USES ${COMMON})
tidegate_module(coordinator/leader/health     USES coordinator/machine/state
                                              coordinator/leader/link)
tidegate_module(coordinator/leader/daemon     USES coordinator/consensus coordinator/leader/health)
tidegate_module(coordinator/leader/membership USES coordinator/leader/daemon)
tidegate_module(coordinator/leader/archive    USES coordinator/leader/daemon FOREIGN dep_zstd)
tidegate_module(coordinator/leader/txn        USES coordinator/leader/archive)
tidegate_module(coordinator/leader/replica    USES coordinator/leader/txn)
tidegate_module(coordinator/leader/retention  USES coordinator/leader/daemon common/operation)
tidegate_module(coordinator/leader/job        USES coordinator/leader/daemon)
tidegate_module(coordinator/leader/status     USES coordinator/leader/job coordinator/leader/replica
                                              common/operation)

tidegate_module(coordinator/serve/ops       USES sql/parser coordinator/leader/replica
                                            coordinator/leader/retention coordinator/leader/status
                                            sql/select)
tidegate_module(coordinator/serve/rpc       USES coordinator/leader/membership
                                            coordinator/serve/ops)
tidegate_module(coordinator/serve/statement USES coordinator/serve/rpc formats/result)
tidegate_module(coordinator/serve/console   USES common/http)
tidegate_module(coordinator/serve/api       USES coordinator/serve/statement
                                            coordinator/serve/console)
tidegate_module(coordinator/serve/mysql     USES coordinator/serve/statement FOREIGN dep_uv)
tidegate_embed(coordinator/serve/console coordinator/serve/console/web/* "${CHART_JS}"
               docs/operate/*.md)

tidegate_module(coordinator/core    USES coordinator/serve/rpc)
tidegate_module(coordinator/process USES coordinator/core coordinator/serve/api
                                    coordinator/serve/mysql FOREIGN dep_uv)
tidegate_program(tidegate-coordinator coordinator/process)
# Exit when a sync or directory listing fails inside libraft, and mark where its writes begin; see
# libraft_compat/raft_sync.h.
set(RAFT_SYNC_WRAP -Wl,--wrap=fsync,--wrap=fdatasync,--wrap=uv_fs_fsync,--wrap=uv_fs_fdatasync
                   -Wl,--wrap=uv_fs_scandir,--wrap=UvWriterSubmit,--wrap=uvEncodeBatchHeader)
target_link_options(tidegate-coordinator PRIVATE ${RAFT_SYNC_WRAP})

# ---- participant --------------------------------------------------------------------------------
tidegate_module(participant/link USES ${COMMON})

tidegate_module(participant/storage/block   USES common/catalog FOREIGN dep_xxhash dep_lz4 dep_zstd)
tidegate_module(participant/storage/store   USES participant/storage/block ${COMMON}
                                            FOREIGN dep_lmdb dep_zstd)
tidegate_module(participant/storage/rowset  USES participant/storage/store)
tidegate_module(participant/storage/tablet  USES participant/storage/rowset)
tidegate_module(participant/storage/compact USES participant/storage/tablet)
tidegate_module(participant/storage/index   USES sql/expr participant/storage/tablet)
tidegate_module(participant/storage/repair  USES participant/storage/tablet participant/link)

tidegate_module(participant/ingest      USES formats/convert participant/storage/tablet
                                        participant/link formats/parquet)
tidegate_module(participant/task        USES participant/ingest)
tidegate_module(participant/task/kafka  USES participant/task common/s3 FOREIGN dep_rdkafka)
tidegate_module(participant/task/object USES participant/task common/s3)
tidegate_module(participant/read        USES formats/result formats/parquet participant/storage/index
                                        participant/link)
tidegate_module(participant/sql         USES common/operation sql/select participant/ingest
                                        participant/read)
tidegate_module(participant/connector   USES formats/arrow participant/sql FOREIGN dep_uv)
tidegate_module(participant/export      USES formats/iceberg participant/read common/s3)
tidegate_module(participant/task/export USES participant/task participant/export)
tidegate_module(participant/api         USES participant/connector participant/storage/repair
                                        participant/task)
tidegate_module(participant/process     USES participant/api participant/storage/compact
                                        participant/task/kafka participant/task/object
                                        participant/task/export FOREIGN dep_uv dep_lmdb dep_rdkafka)
tidegate_program(tidegate-participant participant/process)

# ---- client -------------------------------------------------------------------------------------
tidegate_module(client               USES common/operation FOREIGN dep_curl dep_crypto)
tidegate_module(client/local_cluster USES client)
tidegate_module(client/import        USES client formats/convert formats/parquet FOREIGN dep_archive)
tidegate_module(client/backup        USES client/import formats/arrow common/s3 FOREIGN dep_zstd
                                     dep_crypto)
tidegate_module(client/cli           USES client/backup client/local_cluster sql/select FOREIGN dep_edit)
tidegate_module(client/mirror/format  USES client)
tidegate_module(client/mirror/source  USES client/mirror/format FOREIGN dep_pq)
tidegate_module(client/mirror/target  USES client)
tidegate_module(client/mirror/table   USES client/mirror/format)
tidegate_module(client/mirror/attempt USES client/mirror/source client/mirror/target
                                      client/mirror/table client/cli)
tidegate_module(client/mirror/stream  USES client/mirror/attempt)
tidegate_module(client/mirror/copy    USES client/mirror/stream)
tidegate_module(client/mirror         USES client/mirror/copy)
tidegate_embed(client/mirror/source client/mirror/source/*.sql)
tidegate_embed(client/mirror/attempt client/mirror/attempt/*.sql)
tidegate_embed(client/mirror/stream client/mirror/stream/*.sql)
tidegate_embed(client/mirror/copy client/mirror/copy/*.sql)
tidegate_program(tidegate client/cli)
tidegate_program(tidegate-mirror client/mirror)

# At -O2, gcc vectorizes only loops of known length.
set_source_files_properties(common/types/vector.c sql/expr/functions_logic.c sql/select/aggregate.c
                            formats/arrow/arrow_writer.c participant/storage/block/block_decode.c
                            participant/storage/block/block_decode_bytes.c
                            participant/storage/block/block_decode_fixed.c
                            formats/arrow/arrow_column.c formats/iceberg/iceberg_stats.c
                            formats/parquet/page_encoder.c participant/storage/block/block_scale.c
                            participant/storage/block/block_choose.c
                            PROPERTIES COMPILE_OPTIONS -ftree-vectorize)

include(Parquet)
include(Install)

enable_testing()
add_subdirectory(tests)
if(BENCH)
  include(Bench)
endif()
