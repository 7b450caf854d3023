# SPDX-License-Identifier: Apache-2.0
# Runs at install time, when the prefix is known and the programs can be run. cmake/Install.cmake
# sets `build`.
set(source "${CMAKE_CURRENT_LIST_DIR}")
string(MD5 destination "$ENV{DESTDIR}${CMAKE_INSTALL_PREFIX}")
set(stage "${build}/install-${destination}")
set(config_dir "${CMAKE_INSTALL_PREFIX}/etc/tidegate")
if(CMAKE_INSTALL_PREFIX MATCHES "^/usr(/local)?$")
  set(config_dir /etc/tidegate)
endif()

file(REMOVE_RECURSE "${stage}")
execute_process(COMMAND "${source}/manuals.py" "${build}/bin" "${stage}/share"
                COMMAND_ERROR_IS_FATAL ANY)
if(CMAKE_INSTALL_PREFIX STREQUAL "/usr") # where Debian's zsh looks
  file(RENAME "${stage}/share/zsh/site-functions" "${stage}/share/zsh/vendor-completions")
endif()
# systemd expands % in the whole command, and $ in its arguments.
string(REPLACE "%" "%%" unit_prefix "${CMAKE_INSTALL_PREFIX}")
string(REGEX REPLACE "[%$]" "\\0\\0" unit_config_dir "${config_dir}")
function(write_unit unit role node memory_max)
  configure_file("${source}/tidegate.service.in"
                 "${stage}/lib/systemd/system/tidegate-${unit}.service" @ONLY)
endfunction()
write_unit(participant@ participant participant-%i 25%) # one instance for each drive
string(REPLACE "%" "%%" unit_environment_dir "${config_dir}")
configure_file("${source}/tidegate-mirror.service.in"
               "${stage}/lib/systemd/system/tidegate-mirror@.service" @ONLY)
foreach(role coordinator participant)
  write_unit(${role} ${role} ${role} infinity)
  if(NOT EXISTS "$ENV{DESTDIR}${config_dir}/${role}.conf")
    file(INSTALL "${source}/${role}.conf" DESTINATION "${config_dir}")
  endif()
endforeach()

# File by file, which leaves the permissions of existing directories alone.
file(GLOB_RECURSE files RELATIVE "${stage}" "${stage}/*")
foreach(name IN LISTS files)
  get_filename_component(directory "${name}" DIRECTORY)
  file(INSTALL "${stage}/${name}" DESTINATION "${CMAKE_INSTALL_PREFIX}/${directory}")
endforeach()
file(REMOVE_RECURSE "${stage}")
