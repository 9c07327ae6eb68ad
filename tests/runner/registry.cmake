# Registers tests with CTest, and refuses a tree that has a test which nothing runs.

# Records files that are tests, or that a test uses.
function(repotxn_test_files)
  foreach(file ${ARGN})
    cmake_path(ABSOLUTE_PATH file NORMALIZE)
    set_property(GLOBAL APPEND PROPERTY repotxn_test_files ${file})
  endforeach()
endfunction()

# repotxn_test(name script [arguments...] LABELS labels... [TIMEOUT seconds] [PROCESSORS count])
# The script exits with 77 to skip. docs/internals/testing.md lists the labels.
function(repotxn_test name script)
  cmake_parse_arguments(ARG "" "TIMEOUT;PROCESSORS" "LABELS" TIMEOUT 300 PROCESSORS 1 ${ARGN})
  cmake_path(ABSOLUTE_PATH script)
  repotxn_test_files(${script})
  add_test(NAME ${name} COMMAND ${script} ${ARG_UNPARSED_ARGUMENTS})
  set_tests_properties(${name} PROPERTIES LABELS "${ARG_LABELS}" TIMEOUT ${ARG_TIMEOUT} PROCESSORS ${ARG_PROCESSORS}
    SKIP_RETURN_CODE 77 ENVIRONMENT "BIN=${PROJECT_BINARY_DIR};PYTHONDONTWRITEBYTECODE=1")
endfunction()

# Fails if a source or script below `directory` has not been recorded. The remaining arguments are
# folders below it that hold no tests.
function(repotxn_require_registered directory)
  file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE ${directory} ${directory}/*)
  list(FILTER files INCLUDE REGEX "(^|/)[^./]+$|\\.(c|cc|cpp|py|sh)$")
  foreach(folder ${ARGN})
    list(FILTER files EXCLUDE REGEX "^${folder}/")
  endforeach()
  list(TRANSFORM files PREPEND ${directory}/)
  get_property(registered GLOBAL PROPERTY repotxn_test_files)
  list(REMOVE_ITEM files ${registered})
  if(files)
    list(JOIN files "\n  " files)
    message(FATAL_ERROR "Nothing runs these tests:\n  ${files}\nName a unit test tests/FOLDER/*_test.cc, register a "
      "script in the nearest CMakeLists.txt, or move a helper to a support folder.")
  endif()
endfunction()
