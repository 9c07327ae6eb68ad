# Builds the status page into repotxn_daemon: the files of server/daemon/page/, and Chart.js from the system.

if(CMAKE_SCRIPT_MODE_FILE)
  # The build step: writes FindPageFile() for FILES to OUTPUT.
  set(code "#include \"server/daemon/routes/status_page.h\"\n\n")
  string(APPEND code "std::optional<std::string_view> repotxn::daemon::FindPageFile(std::string_view name) {\n")
  foreach(name file IN ZIP_LISTS NAMES FILES)
    file(READ ${file} hex HEX)
    file(SIZE ${file} size)
    string(REGEX REPLACE "(..)" "\\\\x\\1" escaped "${hex}")
    string(APPEND code "  if (name == \"${name}\") return std::string_view(\"${escaped}\", ${size});\n")
  endforeach()
  file(WRITE ${OUTPUT} "${code}  return std::nullopt;\n}\n")
  return()
endif()

set(page_names index.html status.css status.js icon.svg)
list(TRANSFORM page_names PREPEND ${PROJECT_SOURCE_DIR}/server/daemon/page/ OUTPUT_VARIABLE page_files)
find_file(REPOTXN_CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js NO_DEFAULT_PATH
  DOC "chart.min.js of Chart.js 3 for the status page, or OFF")
if(REPOTXN_CHART_JS)
  list(APPEND page_names chart.min.js)
  list(APPEND page_files ${REPOTXN_CHART_JS})
elseif(REPOTXN_PROGRAMS)
  message(WARNING "The status page will have no plots: install libjs-chart.js, or set REPOTXN_CHART_JS")
endif()

set(page_source ${PROJECT_BINARY_DIR}/generated/page_files.cc)
add_custom_command(OUTPUT ${page_source}
  COMMAND ${CMAKE_COMMAND} "-DNAMES=${page_names}" "-DFILES=${page_files}" -DOUTPUT=${page_source}
    -P ${CMAKE_CURRENT_LIST_FILE}
  DEPENDS ${page_files} ${CMAKE_CURRENT_LIST_FILE}
  COMMENT "Embedding the status page" VERBATIM)
target_sources(repotxn_daemon PRIVATE ${page_source})
set_source_files_properties(${page_source} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON
  SKIP_PRECOMPILE_HEADERS ON COMPILE_OPTIONS -Wno-overlength-strings)
