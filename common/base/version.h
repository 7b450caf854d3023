/* SPDX-License-Identifier: Apache-2.0 */
/* The version that --version and crash reports print. */
#ifndef TG_COMMON_BASE_VERSION_H
#define TG_COMMON_BASE_VERSION_H

/* For example "0.3.0 (commit 82cb2fc01a2b)". cmake/Version.cmake generates the definition. Use it
 * only in a program's main file: tests do not link it, so that a new commit does not relink them. */
extern const char version_with_commit[];

#endif
