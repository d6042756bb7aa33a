package ssh

import "strings"

// The scripts that install and start the worker. All values are passed as arguments, never interpolated. Each script is
// joined into one line, and avoids the quotes and backslashes that login shells other than sh would read differently. A
// script answers with a line that begins with the controller's token.

// installRoots returns the directories that may hold the binary, in the order in which they are tried. Only root can
// write to them. /usr/local/lib is excluded, because the group staff can write there on systems upgraded from an old
// Debian.
func installRoots() []string {
	return []string{"/var/lib/pgrun", "/opt/pgrun", "/run/pgrun"}
}

// safeFunction defines the shell function "others", which prints each given path that a user other than root and the
// login user can write to. It needs $uid. The binary runs as root and receives the secrets of the run, so no other user
// must be able to replace it.
const safeFunction = `
others() { find -L "$@" -maxdepth 0 "(" ! -user 0 ! -user "$uid" -o -perm -020 -o -perm -002 ")" 2>&1; };`

// launchScript returns the script that starts the worker, or reports that the binary is missing. Its arguments are the
// token, "root" or "user", sudo's options, the directories, and the hashes of the binaries for all platforms. The rest
// is the worker's argv, to which the script adds the hash and the token.
func launchScript() string {
	return oneLine(safeFunction + `
token=$1; as=$2; options=$3; roots=$4; sums=$5; shift 5;
uid=$(id -u); sudo=; home=;
if [ "$as" = user ]; then home=$HOME/.cache/pgrun; roots="$roots $home"; elif [ "$uid" != 0 ]; then sudo=1; fi;
for sum in $sums; do for root in $roots; do
 bin=$root/bin/$sum/pgrun;
 if [ -f "$bin" ] && [ -x "$bin" ]; then
  if [ "$root" != "$home" ] && [ "$(others "${root%/*}" "$root" "$root/bin" "${bin%/*}" "$bin")" ]; then continue; fi;
  if [ "$sudo" ]; then exec sudo $options -- "$bin" "$@" "$sum" "$token"; fi;
  exec "$bin" "$@" "$sum" "$token";
 fi;
done; done;
if [ "$sudo" ] && ! sudo $options -- true; then echo; echo "$token" sudo; exit 0; fi;
echo; echo "$token" need "$(uname -sm)" "$uid"`)
}

// uploadDirScript returns the script that creates an upload directory that only the login user can access. It also
// removes old, interrupted uploads. Its arguments are the token and the required space in KiB.
func uploadDirScript() string {
	return oneLine(`
token=$1; size=$2; umask 077; tried=;
find "$HOME" -maxdepth 1 -type d -name ".pgrun-upload.*" -mmin +60 -exec rm -rf {} + 2>/dev/null;
for base in "$HOME" /tmp /var/tmp /dev/shm; do
 dir=$(mktemp -d "$base/.pgrun-upload.XXXXXXXXXX" 2>/dev/null) || { tried="$tried $base: cannot be written to;"; continue; };
 free=$(df -Pk "$dir" | tail -n 1 | { read -r _ _ _ free _ && echo "$free"; });
 if [ "${free:-0}" -ge "$size" ]; then echo; echo "$token" folder "$dir"; exit 0; fi;
 rmdir "$dir"; tried="$tried $base: No space left, $free KiB of $size;";
done;
echo; echo "$token" failed $tried`)
}

// installScript returns the script that unpacks the binary, checks it, moves it into place and starts the worker. It
// also removes the upload and all but the last three binaries. Its arguments are the token, the hash, the upload
// directory, and the directories to try, or "home". The rest is the worker's argv. The binary is synced to disk before
// it is renamed, so that a power failure cannot leave an empty file under its final name.
func installScript() string {
	return oneLine(safeFunction + `
token=$1; sum=$2; upload=$3; roots=$4; shift 4; umask 022; tried=; bin=; home=; uid=$(id -u);
if [ "$roots" = home ]; then home=$HOME/.cache/pgrun; roots=$home; fi;
for root in $roots; do
 dir=$root/bin/$sum; new=$dir/.new.$$;
 why=$( {
  mkdir -p "$dir" &&
  { [ -O "$root/bin" ] && [ -O "$dir" ] || { echo "$dir belongs to another user"; false; }; } &&
  { [ "$root" = "$home" ] || [ -z "$(others "${root%/*}" "$root" "$root/bin" "$dir")" ] ||
   { echo "somebody else can write to" $(others "${root%/*}" "$root" "$root/bin" "$dir"); false; }; } &&
  gzip -dc <"$upload/pgrun.gz" >"$new" &&
  echo "$sum  $new" | sha256sum -c --quiet - &&
  chmod 0755 "$new" && sync "$new";
 } 2>&1 ) || { rm -f "$new"; tried="$tried $root: $why;"; continue; };
 if [ ! -x "$new" ]; then rm -f "$new"; rmdir "$dir" 2>/dev/null; tried="$tried $root: mounted noexec;"; continue; fi;
 mv -f "$new" "$dir/pgrun" && touch "$dir" && bin=$dir/pgrun && break;
 tried="$tried $root: cannot be moved into place;";
done;
rm -rf "$upload";
if [ -z "$bin" ]; then set -f; echo; echo "$token" failed $tried; exit 0; fi;
find "$dir" -name ".new.*" -mmin +60 -exec rm -f {} +;
n=0; for old in $(ls -1t "$root/bin"); do
 n=$((n + 1));
 if [ "$n" -le 3 ] || [ "$old" = "$sum" ]; then continue; fi;
 case $old in *[!0-9a-f]*) continue;; esac;
 ls -l /proc/[0-9]*/exe 2>/dev/null | grep -q -F "$root/bin/$old/" || rm -rf "$root/bin/$old";
done;
unset SUDO_COMMAND;
exec "$bin" "$@" "$sum" "$token"`)
}

func oneLine(script string) string {
	return strings.TrimSpace(strings.ReplaceAll(script, "\n", " "))
}
