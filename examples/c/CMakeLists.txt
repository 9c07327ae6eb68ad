# A project of its own, for an installed repotxn.
cmake_minimum_required(VERSION 3.25)
project(first_commit LANGUAGES C)
find_package(repotxn REQUIRED COMPONENTS c)
add_executable(first_commit first_commit.c)
target_link_libraries(first_commit PRIVATE repotxn::c)
