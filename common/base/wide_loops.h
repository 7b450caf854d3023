/* SPDX-License-Identifier: Apache-2.0 */
/* The programs run on any x86-64, whose vectors have 128 bits and cannot compare 64-bit integers. A function with
 * WIDE_LOOPS is compiled a second time for AVX2, with all that it calls, and the dynamic linker picks one of the
 * two. Its file must be among those that CMakeLists.txt lets the compiler vectorize.
 *
 * That choice would run before a sanitizer is ready. So those builds have, and test, only the plain version. */
#ifndef TG_COMMON_BASE_WIDE_LOOPS_H
#define TG_COMMON_BASE_WIDE_LOOPS_H

#if defined(__x86_64__) && !defined(__clang__) && !defined(__SANITIZE_ADDRESS__) && \
    !defined(__SANITIZE_THREAD__)
#define WIDE_LOOPS __attribute__((target_clones("avx2", "default"), flatten))
#else
#define WIDE_LOOPS
#endif

#endif
