# SPDX-License-Identifier: Apache-2.0
# What `make install`, `make deb` and `make dist` add to the programs.
install(CODE "set(build \"${CMAKE_BINARY_DIR}\")")
install(SCRIPT packaging/install.cmake)
install(FILES packaging/sysusers.conf DESTINATION lib/sysusers.d RENAME tidegate.conf)
install(FILES packaging/haproxy.cfg packaging/nginx.conf packaging/nginx-sysctl.conf
        DESTINATION share/tidegate)
install(DIRECTORY monitoring DESTINATION share/tidegate)
install(DIRECTORY docs DESTINATION share/doc/tidegate)
install(FILES README.md CHANGELOG.md packaging/debian/copyright DESTINATION share/doc/tidegate)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_CONTACT "Tidegate maintainers <maintainers@tidegate.invalid>"
    CACHE STRING "maintainer of the Debian package")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "transactional landing store")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION
    "Tidegate receives rows over the Apache Doris Stream Load protocol, commits
them atomically, and serves replicated, versioned tables.")
# Strips the programs, and puts their symbols into tidegate-dbgsym_*.ddeb.
set(CPACK_DEBIAN_DEBUGINFO_PACKAGE ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS_PRIVATE_DIRS "${CMAKE_BINARY_DIR}/lib/tidegate")
set(CPACK_DEBIAN_PACKAGE_DEPENDS
    "ca-certificates, procps, tzdata, systemd | systemd-standalone-sysusers | systemd-sysusers")
# Since Debian 13, tzdata lacks old names that clients still send, such as US/Eastern.
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS tzdata-legacy)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA conffiles postinst prerm postrm)
list(TRANSFORM CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA PREPEND "${CMAKE_SOURCE_DIR}/packaging/debian/")
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
