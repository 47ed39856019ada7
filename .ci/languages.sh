#!/usr/bin/env bash
# languages.sh DIR - installs the compilers and runtimes of the tests, apart from Rust, and links them into DIR/bin.
# It needs micromamba and an x86-64 machine, but not root.
set -euo pipefail
prefix=$(realpath -m "${1:?usage: .ci/languages.sh DIR}")
conda=$prefix/conda
bin=$prefix/bin
mkdir -p "$bin"

micromamba create --quiet --yes --prefix "$conda" --override-channels --channel conda-forge \
    g{cc,xx}_impl_linux-64=16.2.0 cmake=4.4.4 python=3.14.8 pip nodejs=26.10.0 openjdk=25.0.2 maven=3.9.16 go-nocgo=1.26.3
ln -sf "$conda"/bin/{cmake,node,npm,python3} "$conda"/lib/jvm/bin/{java,javac,jar,keytool} "$bin"

# Java must trust the same authorities as the host, which may be behind a proxy.
authorities=/etc/ssl/certs/java/cacerts
[ ! -e $authorities ] || ln -sf $authorities "$conda/lib/jvm/lib/security/cacerts"

# The compilers link against Debian's libraries. Only C++ programs may search for GCC's own runtime, because our
# packages must not refer to this directory.
sed -i -E 's/-rpath [^}]+//' "$conda"/lib/gcc/*/*/specs
for name in cc gcc c++ g++; do
    flags=--sysroot=/
    [[ $name != *++ ]] || flags+=" -Wl,-rpath,$conda/lib"
    printf '#!/bin/sh\nexec %s %s "$@"\n' "$conda/bin/x86_64-conda-linux-gnu-$name" "$flags" > "$bin/$name"
    chmod +x "$bin/$name"
done

# The Go and Maven of conda-forge only download and verify the current releases.
PATH=$bin:$PATH
go_root=$(GOTOOLCHAIN=go1.27.5 GOMODCACHE=$prefix/go GOFLAGS=-modcacherw "$conda/bin/go" env GOROOT)
ln -sf "$go_root"/bin/{go,gofmt} "$bin"

maven=3.10.3
"$conda/bin/mvn" --quiet --batch-mode --strict-checksums -DoutputDirectory="$prefix" \
    -Dartifact=org.apache.maven:apache-maven:$maven:tar.gz:bin org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy
tar -C "$prefix" -xf "$prefix/apache-maven-$maven-bin.tar.gz"
ln -sf "$prefix/apache-maven-$maven/bin/mvn" "$bin"
