# shellcheck shell=bash disable=SC2034,SC2154
# A part of drill.sh: the client that writes, and what it must find at the end.

acknowledged() { wc -l < "$work/acks"; }
has_more() { [ "$(acknowledged)" -gt "$1" ]; }
write() { # write [SERVERS [KAZOO'S OPTIONS AS JSON]]
    : > "$work/acks"
    /usr/bin/python3 "$here/writer.py" "${1:-zk.$space:2181}" "${2:-"{}"}" \
        >> "$work/acks" 2> "$work/client.log" &
    client=$!
    within 70 has_more 20 || broken "the client gets no answer: $(tail -1 "$work/client.log")"
}
stop_client() {
    [ -z "$client" ] || kill "$client"
    client=
}
# The numbers in a file that a server lacks.
lacks() { # lacks N FILE
    local server
    server=$(address "$1"):2181
    "$zkctl" -s "$server" "${login[@]}" sync / > /dev/null || return 1
    "$zkctl" -s "$server" "${login[@]}" ls /drill | sed 's|.*/||' | sort > "$work/held.$1"
    comm -13 "$work/held.$1" <(sort "$2") | wc -l
}
judge() { # judge [LONGEST WAIT; `any` if there is no quorum for a time]
    local limit=${1:-$patience} n lost wait losses=()
    within 45 has_more $(($(acknowledged) + 20)) || fault "the client is not answered any more"
    stop_client
    # Its last write may still be on its way.
    sleep 1
    cut -d' ' -f2 "$work/acks" > "$work/numbers"
    for n in $(members); do
        if ! lost=$(lacks "$n" "$work/numbers"); then
            fault "zk-$n does not serve"
        elif [ "$lost" != 0 ]; then
            losses+=("zk-$n $lost")
        fi
    done
    [ ${#losses[@]} = 0 ] || fault "acknowledged writes are LOST: $(printf '%s, ' "${losses[@]}")of $(acknowledged)"
    [ "$(cksum "$work"/held.* | cut -d' ' -f1 | sort -u | wc -l)" -le 1 ] || fault "the servers hold different znodes"
    [ "$(cut -d' ' -f3 "$work/acks" | grep -vx 0 | sort -u | wc -l)" = 1 ] || fault "the session has expired"
    "$zkctl" -s "$(address 0):2181" "${login[@]}" stat /alive > /dev/null || fault "the session's ephemeral is gone"
    wait=$(awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 } END { printf "%.1f", most }' "$work/acks")
    note "$(acknowledged) writes, longest wait $wait s"
    [ "$limit" = any ] || [ "${wait%.*}" -lt "$limit" ] || fault "the client waited $wait s"
}

fill() { # fill PATH ZNODES BYTES
    awk -v path="$1" -v count="$2" -v bytes="$3" 'BEGIN {
        for (data = "x"; length(data) < bytes;) data = data data
        data = substr(data, 1, bytes)
        printf "{\"path\":\"%s\",\"data\":null,\"acl\":[\"world:anyone:cdrwa\"]}\n", path
        for (i = 0; i < count; i++)
            printf "{\"path\":\"%s/%d\",\"data\":\"%s\",\"acl\":[\"world:anyone:cdrwa\"]}\n", path, i, data
    }' > "$work/fill"
    "$zkctl" -s "zk.$space:2181" import "$work/fill"
    local code=$?
    rm "$work/fill"
    return $code
}
