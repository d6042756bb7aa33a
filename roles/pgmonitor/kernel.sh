#!/bin/sh
# Written by pgrun. Tells whether the host booted an older kernel than it had. One that came
# after the boot waits for the next, and does not count.
set -eu
booted=$(($(date +%s) - $(cut -d. -f1 /proc/uptime)))
had=$(find /boot -maxdepth 1 -name 'vmlinuz-*' ! -newerct "@$booted" -printf '%f\n' | sed 's,^vmlinuz-,,')
running=$(uname -r)
# The file of the kernel that runs may have been replaced since.
newest=$(printf '%s\n' "$had" "$running" | sort -V | tail -n 1)
older=0
if [ "$newest" != "$running" ]; then older=1; fi
file={{ .TextFiles }}/pgrun_kernel
cat > "$file.tmp" <<END
# HELP pgrun_kernel_older Whether the host booted an older kernel than it had.
# TYPE pgrun_kernel_older gauge
pgrun_kernel_older{running="$running",newest="$newest"} $older
END
mv "$file.tmp" "$file.prom"
