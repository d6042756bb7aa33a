package replica

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/diskfree"
)

// readDisk returns the disk that holds or will hold a directory, or the zero value if that is unknown.
func readDisk(ctx context.Context, dir string) diskfree.Disk {
	for !fileExists(dir) && dir != path.Dir(dir) {
		dir = path.Dir(dir)
	}
	df := diskfree.Of(dir, diskfree.Size, diskfree.Free, diskfree.Mount)
	text, _ := readOutput(ctx, df.Argv()...)
	disks, err := df.Parse(text)
	if err != nil {
		return diskfree.Disk{}
	}
	return disks[0]
}

// findShortage describes a disk that is too small for the bytes that directories get, or returns "".
func findShortage(ctx context.Context, sizes map[string]int64) string {
	needed, free := map[string]int64{}, map[string]int64{}
	for dir, size := range sizes {
		if disk := readDisk(ctx, dir); disk.Size > 0 && !mayCompress(disk.Mount) {
			needed[disk.Mount] += size
			free[disk.Mount] = disk.Free
		}
	}
	for _, mount := range slices.Sorted(maps.Keys(needed)) {
		if needed[mount] > free[mount] {
			return fmt.Sprintf("it needs %s on the disk %s, which has %s free. It begins when there is room",
				gauge.Bytes.Format(needed[mount]), mount, gauge.Bytes.Format(free[mount]))
		}
	}
	return ""
}

// awaitRoom waits until the disks can hold a copy. Another attempt would force a checkpoint on the server.
//
// Bounded: after minWait, Patroni's next attempt measures the server again.
func (c *Copy) awaitRoom(ctx context.Context, sizes map[string]int64) error {
	for end := time.Now().Add(c.minWait); ; {
		shortage := findShortage(ctx, sizes)
		if shortage == "" {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s%s", LogWaits, shortage)
		}
		c.pauseFor(shortage)
	}
}

// readOwnDisks returns the disk of each tablespace of a restore, and that of the data directory.
func (c *Copy) readOwnDisks(ctx context.Context) (disks []diskfree.Disk) {
	dirs, _ := filepath.Glob(c.Data + "/pg_tblspc/*")
	for _, dir := range append(dirs, c.Data) {
		disks = append(disks, readDisk(ctx, dir))
	}
	return disks
}

// findFullDisk returns the cause if a restore has failed for lack of space, or "". pgBackRest does not always say so.
func (c *Copy) findFullDisk(ctx context.Context, failure string) string {
	const minFree = 8 << 20
	for _, disk := range c.readOwnDisks(ctx) {
		if disk.Size > 0 && disk.Free < minFree {
			return "the restore of the backup has filled the disk " + disk.Mount
		}
	}
	if strings.Contains(failure, "No space left on device") || strings.Contains(failure, "quota exceeded") {
		return failure
	}
	return ""
}

// awaitMoreSpace waits after a restore has filled a disk. A copy of the leader would not fit either.
//
// Bounded: after minWait there is another attempt, since a quota or a smaller backup does not show here.
func (c *Copy) awaitMoreSpace(ctx context.Context, cause string) {
	const minGain = 16 << 20
	c.releaseSpace(ctx)
	sumFree := func() (free int64) {
		for _, disk := range c.readOwnDisks(ctx) {
			free += disk.Free
		}
		return free
	}
	for before, end := sumFree(), time.Now().Add(c.minWait); time.Now().Before(end) && sumFree() < before+minGain; {
		c.pauseFor(cause + ". It keeps its files, and goes on when the disk has more room")
	}
}

// releaseSpace deletes a little of an unfinished restore, since etcd or the logs may need the same disk meanwhile.
func (c *Copy) releaseSpace(ctx context.Context) {
	if fileExists(c.Data + "/global/pg_control") { // the restore has not begun, so a server could start on these files
		return
	}
	disk := readDisk(ctx, c.Data)
	lacking := min(disk.Size/50, 1<<30) - disk.Free
	files, _ := filepath.Glob(c.Data + "/base/*/*")
	for _, file := range files {
		if lacking <= 0 {
			return
		}
		stat, err := os.Lstat(file)
		if err != nil {
			continue
		}
		if os.Remove(file) == nil {
			lacking -= stat.Size()
		}
	}
}
