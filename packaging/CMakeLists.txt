# The Debian package: both programs, the C interface and a systemd service. See docs/installing.md.

# EXCLUDE_FROM_ALL keeps `cmake --install` from writing outside its prefix.
set(service COMPONENT service EXCLUDE_FROM_ALL)
install(FILES repotxnd.service DESTINATION /lib/systemd/system ${service})
install(FILES repotxnd.conf DESTINATION /etc/repotxn ${service})
install(FILES ../LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright ${service})
# Debian's C++ runtime is older than the compiler, so the package brings its own.
execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=libstdc++.so OUTPUT_VARIABLE runtime
  OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
file(REAL_PATH ${runtime} runtime)
install(FILES ${runtime} DESTINATION ${CMAKE_INSTALL_LIBDIR}/repotxn RENAME libstdc++.so.6 ${service})
cmake_path(RELATIVE_PATH CMAKE_INSTALL_FULL_LIBDIR BASE_DIRECTORY ${CMAKE_INSTALL_FULL_BINDIR} OUTPUT_VARIABLE to_libraries)
set_property(TARGET repotxn repotxnd APPEND PROPERTY INSTALL_RPATH $ORIGIN/${to_libraries}/repotxn)
set_property(TARGET repotxn_c APPEND PROPERTY INSTALL_RPATH $ORIGIN/repotxn)
# repotxnd contains Chart.js.
set(chart_copyright /usr/share/doc/libjs-chart.js/copyright)
install(FILES ${chart_copyright} DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright.chart.js OPTIONAL ${service})
# The manual and the files that it links to keep their paths, so that the links work. .dockerignore
# must let each of them through.
install(DIRECTORY ../docs ../examples ../include DESTINATION ${CMAKE_INSTALL_DOCDIR} ${service})
foreach(file README.md CHANGELOG.md CONTRIBUTING.md LICENSE bench/README.md fuzz/scenario/README.md
    bindings/go/README.md bindings/go/example/main.go)
  cmake_path(GET file PARENT_PATH folder)
  install(FILES ../${file} DESTINATION ${CMAKE_INSTALL_DOCDIR}/${folder} ${service})
endforeach()

set(CPACK_GENERATOR DEB)
set(CPACK_INSTALL_CMAKE_PROJECTS
  ${PROJECT_BINARY_DIR} repotxn programs /
  ${PROJECT_BINARY_DIR} repotxn c /
  ${PROJECT_BINARY_DIR} repotxn service /)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
  OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_STRIP_FILES ON)
set(CPACK_PACKAGE_CONTACT "repotxn maintainers <root@localhost>" CACHE STRING "Maintainer of the .deb")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Git server in which every push is a transaction")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION
  "Contains the server repotxnd, its command-line tool repotxn, and the C library.")
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION vcs)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS_POLICY ">=")
set(CPACK_DEBIAN_PACKAGE_DEPENDS "git (>= 1:2.39), adduser, procps")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)
set(CPACK_DEBIAN_PACKAGE_SUGGESTS etcd-server)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA conffiles postinst prerm postrm triggers)
list(TRANSFORM CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/debian/)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
