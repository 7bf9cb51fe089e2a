#!/usr/bin/env bash
# The life of the Debian package, on a copy-on-write view of this machine's root that ends with this script.
# No systemd runs there: the commands of the unit are run as it would run them.
#   debian.sh EMPTY_DIRECTORY INSTALL_COMMAND CLIENT…      with $DIST; the client is one of compat/first_use.py
set -euxo pipefail
[ $$ = 1 ] || exec unshare --mount --net --pid --fork --kill-child "$0" "$@"
scratch=$1 install=$2 root=$1/root
shift 2

mount -t tmpfs scratch "$scratch"
mkdir "$scratch"/{upper,work,root}
mount -t overlay root -o "lowerdir=/,upperdir=$scratch/upper,workdir=$scratch/work" "$root"
mount -t proc proc "$root/proc"
mount -t tmpfs run "$root/run"
mount -t tmpfs dev "$root/dev"
touch "$root/dev/null"
mount --bind /dev/null "$root/dev/null"
cp "$DIST"/*.deb "$root/run"
ip link set lo up

inside=(chroot "$root" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DIST=/run)
unit=/usr/lib/systemd/system/ottla.service
enabled=$root/etc/systemd/system/multi-user.target.wants/ottla.service
of_unit() { sed -n "s/^$1=//p" "$root$unit"; }
config=/etc/ottla/server.properties
data=$root/var/lib/ottla
access() { "${inside[@]}" stat -c %U:%G:%a "$1"; }
install_package() { "${inside[@]}" sh -ec "$install"; }
purge() { "${inside[@]}" dpkg --purge ottla; }

: it installs, and is enabled
# Nothing of an installation that the machine may have, or may be in the middle of.
"${inside[@]}" sh -c 'rm -rf /var/lib/ottla /var/lib/dpkg/updates/*'
purge
"${inside[@]}" env KAFKA_NODE_ID=7 sh -ec "$install"
test -L "$enabled"

: it is formatted by its own configuration, which only root and the service can read
grep -x node.id=1 "$data/meta.properties"
test "$(access /var/lib/ottla/meta.properties)" = ottla:ottla:644
test "$(access /etc/ottla) $(access $config)" = "root:ottla:750 root:ottla:640"
formatted=$(cat "$data/meta.properties")

: the unit retries a failed start for ever
test "$(of_unit Restart) $(of_unit RestartSec)" = "on-failure 5"
sed '/^\[Service]/q' "$root$unit" | grep -x StartLimitIntervalSec=0

: it serves as its user, and stops
user=$(of_unit User)
as_user=("${inside[@]}" setpriv --reuid "$user" --regid "$user" --clear-groups)
"${inside[@]}" install -d -o "$user" "/run/$(of_unit RuntimeDirectory)"
"${as_user[@]}" sh -c "exec $(of_unit ExecStart)" &
node=$!
"${as_user[@]}" env MAINPID=$node sh -c "$(of_unit ExecStartPost)"
said=$("$@" <<<localhost:9092)
grep -x 'record localhost:9092' <<<"$said"
kill $node
wait $node

: the start of a node that has ended fails
if "${as_user[@]}" env MAINPID=$node sh -c "$(of_unit ExecStartPost)"; then exit 1; fi

: an upgrade keeps what the administrator has chosen
echo num.partitions=5 >>"$root/etc/ottla/server.properties"
rm "$enabled"
"${inside[@]}" sh -ec "$install"
grep -x num.partitions=5 "$root/etc/ottla/server.properties"
test ! -L "$enabled"

: an upgrade closes the readable configuration of an earlier release, and its backup
"${inside[@]}" sh -ec "chown root:root $config; chmod 644 $config; cp -p $config $config.dpkg-old"
install_package
test "$(access $config) $(access $config.dpkg-old)" = "root:ottla:640 root:ottla:640"
rm "$root$config.dpkg-old"

: it keeps a stricter mode, and one that dpkg-statoverride has
"${inside[@]}" sh -ec "chown ottla:root $config; chmod 400 $config"
install_package
test "$(access $config)" = ottla:root:400
"${inside[@]}" dpkg-statoverride --update --add root root 644 $config
install_package
test "$(access $config)" = root:root:644
"${inside[@]}" dpkg-statoverride --remove $config

: it does not change the target of a link
"${inside[@]}" sh -ec "mv $config /etc/kafka.properties; ln -s /etc/kafka.properties $config"
install_package | grep 'leads to /etc/kafka.properties'
test "$(access /etc/kafka.properties)" = root:root:644
"${inside[@]}" mv /etc/kafka.properties $config

: a user with a shared group can read the configuration, and that group cannot
"${inside[@]}" sh -ec 'usermod --gid users ottla; groupdel ottla; chown root:root /etc/ottla'
install_package
test "$(access /etc/ottla) $(access $config)" = "ottla:root:750 ottla:root:640"
"${inside[@]}" sh -ec 'groupadd --system ottla; usermod --gid ottla ottla'

: a purge leaves only the records
"${inside[@]}" dpkg --purge ottla
test ! -e "$root/usr/bin/ottla"
test ! -e "$root/etc/ottla"
test -s "$root/var/lib/ottla/meta.properties"

: a new installation keeps those records
install_package
test "$(cat "$data/meta.properties")" = "$formatted"

: no upgrade or reinstallation formats the place of an absent volume
mv "$data" "$data.volume"
install_package
"${inside[@]}" dpkg --remove ottla
install_package
test ! -e "$data"
"${inside[@]}" install -d -o ottla /var/lib/ottla
purge
install_package | grep 'runuser -u ottla -- ottla format'
rmdir "$data"

: the configuration is never readable by others, and an empty volume is formatted
purge
mkdir "$data"
mount -t tmpfs volume "$data"
mkdir "$data/lost+found"
"${inside[@]}" sh -ec "${install/dpkg -i/dpkg --unpack}"
test "$(access /etc/ottla) $(access $config.dpkg-new)" = "root:root:750 root:root:640"
"${inside[@]}" dpkg --configure ottla
test -s "$data/meta.properties"
umount "$data"
rmdir "$data"

: a node with a configuration of its own is not formatted
purge
mkdir "$root/etc/ottla"
dpkg-deb --fsys-tarfile "$root"/run/ottla_*_"$(dpkg --print-architecture)".deb | tar -xO ".$config" |
    sed 's/^controller.quorum.bootstrap.servers=.*/&,localhost:9193/' >"$root$config"
"${inside[@]}" sh -ec "${install/dpkg -i/dpkg --force-confold -i}"
grep localhost:9193 "$root$config"
rmdir "$data"

: nor is a masked one, which can then be formatted for its cluster
purge
ln -s /dev/null "$root/etc/systemd/system/ottla.service"
install_package
cluster=$("${inside[@]}" ottla random-uuid)
"${inside[@]}" runuser -u ottla -- ottla format -c $config -t "$cluster" -I "1@localhost:9093:$("${inside[@]}" ottla random-uuid)"
grep -x "cluster.id=$cluster" "$data/meta.properties"
