# shellcheck shell=sh
# Functions for the scripts of the Debian and RPM packages. The scripts contain a copy, because they may run before
# any of the package's files is installed.

# read_setting KEY FILE: prints the value that the server would read, or nothing. Unicode escapes are not decoded.
read_setting() {
    [ -r "$2" ] || return 0
    LC_ALL=C sed '1s/^\xef\xbb\xbf//; s/\r$//; s/\r/\n/g' "$2" | LC_ALL=C sed -En '
        s/^[ \t\f]*//
        /^[#!]/d
        :join
        /(^|[^\\])(\\\\)*\\$/ {
            s/\\$//
            $!N
            s/\n[ \t\f]*//
            b join
        }
        /^'"$1"'([ \t\f=:]|$)/!d
        s/^[^ \t\f=:]*[ \t\f]*[=:]?//
        s/\\\\/\n/g; s/\\t/\t/g; s/\\//g; s/\n/\\/g
        s/^\s+//; s/\s+$//
        p' | tail -n 1
}

# refuse_newer_data ROOT: fails if this version cannot read the data below ROOT. After such a downgrade, the server
# would not start, and the newer version would be gone.
refuse_newer_data() {
    format_max=@FORMAT@
    # The empty file stands for the default directory, which is always checked.
    for config in /dev/null "$1"/etc/zk-agent/*.cfg; do
        directory=$(read_setting dataDir "$config")
        directory=${directory:-/var/lib/zk-agent}
        identity=$1$directory/zk-agent/identity
        [ -f "$identity" ] || continue
        format=$(sed -n 's/^format=\([0-9][0-9]*\)$/\1/p' "$identity")
        if [ -n "$format" ] && [ "$format" -gt "$format_max" ]; then
            cat >&2 << END
zk-agent: the data in $directory has format $format, which a newer version has written. This version reads
formats up to $format_max. Keep the newer version, or have it write the data out in ZooKeeper's format with
zk-agent export and move $directory/zk-agent away.
END
            return 1
        fi
    done
}
