# Adopts two copies of the plain LevelDB in $existing, and exports them again. shell.sh reads this file.
set -e
declared='--level-folder /mnt/1/dbs'
export QUORUM_LEVEL_ADMIN_TOKEN=the-token-of-the-admin-0123456789

mkdir /mnt/1/dbs
for name in a b; do cp -r "$existing" /mnt/1/dbs/$name; done
sync -f /mnt/1

# Within five seconds, ext4 commits the names of files without their unsynced data.
finish () { echo "@step $1"; echo @cut; sleep 6; echo @cut; echo @step none; }

echo @step adopting
printed=$(node /payload/command.js adopt /mnt/0/db --name db1 $declared --json)
# This ends the line of a progress bar.
echo
echo "@adopted $printed"
finish adopted

$NODE /payload/command.js run /mnt/0/db --name db1 $declared --node-only 2> /tmp/run.log &
supervisor=$!
until grep -qs ' serves ' /tmp/run.log; do
  kill -0 $supervisor || { cat /tmp/run.log; exit 1; }
  sleep 1
done
echo @step exporting
node /payload/command.js export 127.0.0.1:9000 /mnt/1/plain
finish exported
kill $supervisor
wait $supervisor
