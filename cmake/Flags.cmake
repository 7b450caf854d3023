# SPDX-License-Identifier: Apache-2.0
# Language level, warnings, hardening and sanitizers, for every target of this tree.
set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)

# Debian's hardening flags (dpkg-buildflags with hardening=+all).
set(hardening "-fstack-protector-strong -fstack-clash-protection -Wformat -Werror=format-security")
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  string(APPEND hardening " -fcf-protection")
elseif(CMAKE_SYSTEM_PROCESSOR STREQUAL "aarch64")
  string(APPEND hardening " -mbranch-protection=standard")
  # clang would fuse multiplications and additions, and round differently than on x86-64.
  add_compile_options(-ffp-contract=off)
endif()
include(CheckPIESupported)
check_pie_supported()
add_link_options(-Wl,-z,relro -Wl,-z,now -Wl,-z,noexecstack)

# No NDEBUG: continuing after a broken invariant could lose data silently.
if(SANITIZE OR FUZZ)
  # Fortified calls would bypass the sanitizers' interceptors.
  set(CMAKE_C_FLAGS_RELEASE "-O1 -g1 -U_FORTIFY_SOURCE")
  set(CMAKE_C_FLAGS_DEBUG "-Og -g -U_FORTIFY_SOURCE")
else()
  string(APPEND hardening " -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2")
  set(CMAKE_C_FLAGS_RELEASE "-O2 -g ${hardening}")
  set(CMAKE_C_FLAGS_DEBUG "-Og -g ${hardening}")
  # Skylake and Cascade Lake do not cache the decoding of a jump that crosses 32 bytes (Intel's "Jump
  # Conditional Code erratum"), which slows loops with many branches. GNU as can pad such jumps.
  if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64" AND CMAKE_C_COMPILER_ID STREQUAL "GNU")
    string(APPEND CMAKE_C_FLAGS_RELEASE " -Wa,-mbranches-within-32B-boundaries")
  endif()
endif()

add_library(tidegate_flags INTERFACE)
target_include_directories(tidegate_flags INTERFACE "${CMAKE_SOURCE_DIR}")
target_compile_definitions(tidegate_flags INTERFACE _GNU_SOURCE
                           TIDEGATE_VERSION="${PROJECT_VERSION}")
target_compile_options(tidegate_flags INTERFACE -Wall -Wextra -Wshadow -Wconversion)
# Integer constants are enumerators, and clang would warn about each one beside a double.
target_compile_options(tidegate_flags INTERFACE $<$<C_COMPILER_ID:Clang>:-Wno-enum-float-conversion>)
if(TIDEGATE_WERROR)
  target_compile_options(tidegate_flags INTERFACE -Werror)
endif()
# Test code only: cmocka's macros convert signs, and the simulator and shims redefine libc functions
# that _FORTIFY_SOURCE would replace.
add_library(tidegate_test_flags INTERFACE)
target_compile_options(tidegate_test_flags INTERFACE -Wno-sign-conversion
                       $<$<CONFIG:Release,Debug>:-U_FORTIFY_SOURCE>)
find_package(Threads REQUIRED)
target_link_libraries(tidegate_flags INTERFACE Threads::Threads m)

add_link_options(-Wl,--as-needed)

if(FUZZ)
  if(NOT CMAKE_C_COMPILER_ID MATCHES "Clang")
    message(FATAL_ERROR "FUZZ=ON needs clang: configure with -DCMAKE_C_COMPILER=clang-22")
  endif()
  # Omitting `address` makes long runs several times faster; replay their corpus with it afterwards.
  set(FUZZ_SANITIZE "address,undefined" CACHE STRING "sanitizers of the fuzz targets")
  add_compile_options(-fsanitize=fuzzer-no-link,${FUZZ_SANITIZE} -fno-sanitize-recover=all
                      -fno-omit-frame-pointer)
  add_link_options(-fsanitize=${FUZZ_SANITIZE})
elseif(SANITIZE)
  add_compile_options(-fsanitize=${SANITIZE} -fno-sanitize-recover=all -fno-omit-frame-pointer)
  add_link_options(-fsanitize=${SANITIZE})
endif()

if(COVERAGE)
  add_compile_options(--coverage -fprofile-abs-path -O1 -g0)
  add_link_options(--coverage)
endif()

# A build directory that began without ccache stays so. Otherwise installing it, as `make test` does,
# would change every command and compile everything again.
find_program(TIDEGATE_CCACHE ccache)
if(TIDEGATE_CCACHE)
  # In this mode, a cache miss does not run the preprocessor twice.
  set(CMAKE_C_COMPILER_LAUNCHER env CCACHE_DEPEND=1 "${TIDEGATE_CCACHE}")
else()
  set(TIDEGATE_CCACHE OFF CACHE FILEPATH "the compiler cache, or OFF" FORCE)
endif()
