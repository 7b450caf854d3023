# SPDX-License-Identifier: Apache-2.0
# FAILPOINTS=ON compiles in the failpoints of common/base/failpoint.h. Only files that include that
# header get the definition, so ccache shares all other objects with a release build.
option(FAILPOINTS "compile in the points at which tests can kill or pause a process" OFF)

# Source properties are per directory: call this from the directory that compiles SOURCE.
function(tidegate_faults source)
  if(FAILPOINTS)
    file(STRINGS "${source}" lines REGEX "^#include \"common/base/failpoint\\.h\"")
    if(lines)
      set_source_files_properties("${source}" PROPERTIES COMPILE_DEFINITIONS TG_FAILPOINTS=1)
    endif()
  endif()
endfunction()

file(GLOB_RECURSE sources common/*.c sql/*.c formats/*.c coordinator/*.c participant/*.c client/*.c)
foreach(source IN LISTS sources)
  tidegate_faults("${source}")
endforeach()
