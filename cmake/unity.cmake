# Joins the sources of our targets into large units, and bounds the memory that their compilers take together.
# The variables set here end with this directory, so a parent project's targets do not see them.
#
# A name at file level, in an anonymous namespace too, must be unique in its library. The presets `debug` and `clang`
# compile each file alone, so that a missing #include is noticed.

set(REPOTXN_COMPILE_JOBS auto CACHE STRING "The most units of repotxn that compile at once: auto, unlimited or a number")
if(NOT REPOTXN_COMPILE_JOBS MATCHES "^(auto|unlimited|[1-9][0-9]*)$")
  message(FATAL_ERROR "REPOTXN_COMPILE_JOBS is '${REPOTXN_COMPILE_JOBS}': expected auto, unlimited or a number from 1")
endif()

find_program(repotxn_bash bash NO_CACHE NO_CMAKE_FIND_ROOT_PATH)
find_program(repotxn_flock flock NO_CACHE NO_CMAKE_FIND_ROOT_PATH)
if(NOT DEFINED CMAKE_UNITY_BUILD)
  if((repotxn_bash AND repotxn_flock) OR REPOTXN_COMPILE_JOBS STREQUAL "unlimited")
    set(CMAKE_UNITY_BUILD ON)
  else()
    message(STATUS "repotxn compiles each file alone, which is slow: it needs bash and flock to bound a unity build")
  endif()
endif()
if(NOT DEFINED CMAKE_UNITY_BUILD_BATCH_SIZE)
  set(CMAKE_UNITY_BUILD_BATCH_SIZE 64)
endif()
# Most libraries are one unit, and Make would otherwise compile them one after another.
if(NOT DEFINED CMAKE_OPTIMIZE_DEPENDENCIES AND CMAKE_GENERATOR MATCHES "Makefiles")
  set(CMAKE_OPTIMIZE_DEPENDENCIES ON)
endif()

# Make has no job pools, so each compiler waits for its turn in a script. That script must precede every launcher of the
# parent, because ccache takes its first argument for the compiler. Only this property comes that early.
function(repotxn_bound_compilers source binary jobs)
  set(wrapper bash)
  foreach(path "${source}/cmake/compile_in_turn" "${binary}/turns")
    string(REPLACE "'" "'\\''" path "${path}")
    string(REPLACE "$" "$$" path "${path}")
    string(APPEND wrapper " '${path}'")
  endforeach()
  get_directory_property(targets DIRECTORY "${source}" BUILDSYSTEM_TARGETS)
  foreach(target ${targets})
    # A target inherits the property from its directories. It may begin with other shell commands.
    string(REGEX REPLACE "_cold$" "" library ${target})
    get_property(repotxn_launcher TARGET ${library} PROPERTY RULE_LAUNCH_COMPILE)
    string(REGEX MATCH [[^(([^"']|"[^"]*"|'[^']*')*(&&|;))?(.*)$]] matched " ${repotxn_launcher}")
    set(command_of_${target} "${CMAKE_MATCH_1} ${wrapper} ${jobs} ${CMAKE_MATCH_4}")
  endforeach()
  foreach(target ${targets})
    set_property(TARGET ${target} PROPERTY RULE_LAUNCH_COMPILE "${command_of_${target}}")
  endforeach()
endfunction()

if(CMAKE_UNITY_BUILD AND repotxn_bash AND repotxn_flock AND NOT REPOTXN_COMPILE_JOBS STREQUAL "unlimited")
  # The parent may set its launcher after it has added this directory.
  cmake_language(EVAL CODE "cmake_language(DEFER DIRECTORY [[${CMAKE_SOURCE_DIR}]] CALL repotxn_bound_compilers
    [[${PROJECT_SOURCE_DIR}]] [[${PROJECT_BINARY_DIR}]] ${REPOTXN_COMPILE_JOBS})")
endif()
