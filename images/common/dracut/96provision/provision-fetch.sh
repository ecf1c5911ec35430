#!/bin/bash
# provision-fetch URL FILE: fetches FILE by HTTP, and goes on where it was cut off if the head still has the same file. bash and cat do
# it, as an initrd that every node loads should not have curl and its forty libraries. Given up when nothing comes for 30 seconds.
url=$1 file=$2
patience=30

complain() {
    printf 'provision: cannot download the root file system: %s\n' "$*" >&2
    exit 1
}
size() { stat -c %s "$file" 2>/dev/null || echo 0; }
# The file is in a tmpfs. The status of cat cannot show that this is full, because a reset connection gives the same status.
check_memory() {
    local blocks block_size missing=$((have + length - $(size)))
    read -r blocks block_size < <(stat -f -c '%a %S' "$file") || return 0
    ((blocks * block_size >= missing)) ||
        complain "out of memory: $missing of $((have + length)) bytes are missing, and only $((blocks * block_size)) bytes are free"
}

[[ $url =~ ^http://([^/:]+)(:([0-9]+))?(/.*)$ ]] || complain "$url is not a valid HTTP URL"
host=${BASH_REMATCH[1]} port=${BASH_REMATCH[3]:-80} path=${BASH_REMATCH[4]}
have=$(size) etag=
[[ -r $file.etag ]] && read -r etag <"$file.etag"
[[ -n $etag ]] || have=0

exec 3<>"/dev/tcp/$host/$port" || complain "cannot connect to $host:$port"
{
    printf '%s\r\n' "GET $path HTTP/1.1" "Host: $host:$port" "Connection: close"
    ((have == 0)) || printf '%s\r\n' "Range: bytes=$have-" "If-Range: $etag"
    printf '\r\n'
} >&3
IFS=' ' read -r -t $patience _ status _ <&3 || complain "no response from $host:$port"
length= etag=
while IFS= read -r -t $patience line <&3 && line=${line%$'\r'} && [[ -n $line ]]; do
    case ${line,,} in
        content-length:*) length=${line#*: } ;;
        etag:*) etag=${line#*: } ;;
    esac
done
case $status in
    206) ;;
    200)
        have=0
        : >"$file" || complain "cannot write $file"
        ;;
    416)
        rm -f "$file" "$file.etag"
        complain "$file is longer than the file on the head; it will be downloaded again"
        ;;
    *) complain "$host:$port returned HTTP status ${status:-unknown}: $(head -c 300 <&3)" ;;
esac
[[ $length =~ ^[0-9]+$ ]] || complain "the response from $host:$port has no valid Content-Length"
check_memory
printf '%s\n' "$etag" >"$file.etag"

cat <&3 >>"$file" &
copying=$!
(
    seen=-1
    while now=$(size) && ((now != seen)); do
        seen=$now
        sleep $patience
    done
    kill $copying
) 2>/dev/null &
watching=$!
wait $copying
kill $watching 2>/dev/null
(($(size) == have + length)) && exit 0
check_memory
complain "the transfer was interrupted after $(size) of $((have + length)) bytes"
