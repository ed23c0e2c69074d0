# The guest's first process. Runs each line from the second serial port, and answers with "@done" and its exit code.
export PATH=/usr/sbin:/usr/bin HOME=/root
exec </dev/ttyS1 >/dev/ttyS1 2>&1

# This is the host's Node.js, so it runs with the host's libraries.
NODE='/payload/lib/ld-linux-x86-64.so.2 --library-path /payload/lib /payload/node'
node () {
  $NODE "$@"
}

stty raw -echo clocal 115200 && ip link set lo up && mkdir /mnt/0 /mnt/1 /mnt/2
echo "@done $?"
while read -r line; do
  (eval "$line") </dev/null
  echo "@done $?"
done
