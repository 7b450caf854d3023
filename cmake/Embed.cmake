# SPDX-License-Identifier: Apache-2.0
# Writes a C initializer for each file: {name, content type, hash, size, bytes}.
#
#   cmake -DOUTPUT=files.inc "-DFILES=a.js;b.css" -P Embed.cmake
set(type.css "text/css;charset=utf-8")
set(type.html "text/html;charset=utf-8")
set(type.js "text/javascript;charset=utf-8")
set(type.md "text/plain;charset=utf-8")
set(type.svg "image/svg+xml")

foreach(path IN LISTS FILES)
  cmake_path(GET path FILENAME name)
  cmake_path(GET path EXTENSION LAST_ONLY extension)
  file(SHA256 "${path}" hash)
  file(SIZE "${path}" size)
  file(READ "${path}" bytes HEX)
  string(REGEX REPLACE "(..)" "0x\\1," bytes "${bytes}")
  string(APPEND text "{\"${name}\", \"${type${extension}}\", \"${hash}\", ${size},\n"
                     " (const unsigned char[]){${bytes}}},\n")
endforeach()
file(WRITE "${OUTPUT}" "${text}")
