# Builds a program with the prebuilt library in a release tarball, so it needs no Rust toolchain.
# Pass the absolute path of your copy of the tarball, or its URL on your own artifact server:
#
#   cmake -B build -DZKCLIENT_TARBALL=/path/to/zk-agent-VERSION-ARCH-linux.tar.gz -DZKCLIENT_SHA256=...
#   cmake --build build && build/lock localhost:2181
cmake_minimum_required(VERSION 3.24)
project(zkclient_example CXX)

if(NOT ZKCLIENT_TARBALL OR NOT ZKCLIENT_SHA256)
  message(FATAL_ERROR "Set ZKCLIENT_TARBALL to a release tarball, and ZKCLIENT_SHA256 to its checksum.")
endif()

include(FetchContent)
FetchContent_Declare(zk_agent URL "${ZKCLIENT_TARBALL}" URL_HASH "SHA256=${ZKCLIENT_SHA256}")
FetchContent_MakeAvailable(zk_agent)
find_package(zkclient REQUIRED PATHS "${zk_agent_SOURCE_DIR}" NO_DEFAULT_PATH)

add_executable(lock ../cpp/lock.cpp)
target_compile_features(lock PRIVATE cxx_std_17)
# Use zkclient::zkclient for the shared library.
target_link_libraries(lock PRIVATE zkclient::static)
