package worker

import (
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"
)

// verifyHash compares a binary with the hash that the controller expects. A file that was modified after its upload
// must not receive the secrets of a run.
func verifyHash(path, want string) error {
	program, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("cannot compute the checksum of the pgrun binary: %w", err)
	}
	defer program.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, program); err != nil {
		return fmt.Errorf("cannot compute the checksum of the pgrun binary: %w", err)
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != want {
		name, _ := os.Executable()
		return fmt.Errorf("%s has the SHA-256 %s, but its directory name says that it should be %.64s: remove that "+
			"directory so that pgrun uploads the binary again", name, got, want)
	}
	return nil
}

// checkOwnership rejects a binary that anyone but root or the current user could modify or replace. The binary will run
// as root on the hosts.
func checkOwnership(path string) error {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	for _, part := range []string{filepath.Dir(path), filepath.Dir(target), target} {
		info, err := os.Stat(part)
		if err != nil {
			return err
		}
		if who := otherWriters(info); who != "" {
			return fmt.Errorf("%s is run as root on the hosts, but %s can write to %s: change its owner to yourself or root, "+
				"and run chmod go-w on it", path, who, part)
		}
	}
	return nil
}

// otherWriters returns who else can write to a file, or "".
func otherWriters(info fs.FileInfo) string {
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid != 0 && int(owner.Uid) != os.Geteuid() {
		return fmt.Sprintf("the user with the id %d", owner.Uid)
	}
	switch mode := info.Mode(); {
	case mode&0o002 != 0 && (!info.IsDir() || mode&fs.ModeSticky == 0):
		return "everybody"
	case mode&0o020 != 0 && (!info.IsDir() || mode&fs.ModeSticky == 0):
		return "its group"
	}
	return ""
}

// thisBuild returns the build information of this binary.
func thisBuild() *debug.BuildInfo {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info
	}
	return &debug.BuildInfo{}
}

// versionOf returns the version of a build, or "" if it was built without version control information.
func versionOf(info *debug.BuildInfo) string {
	if info.Main.Version == "(devel)" {
		return ""
	}
	return info.Main.Version
}

// howToBuild returns the command that builds this program for another platform and stores it at path.
func howToBuild(this *debug.BuildInfo, goos, goarch, path string) string {
	env := fmt.Sprintf("CGO_ENABLED=0 GOOS=%s GOARCH=%s", goos, goarch)
	if this.Main.Sum == "" { // built from a source directory, so the version may not be published
		return fmt.Sprintf("%s go build -o %q, in its source directory", env, path)
	}
	// go install does not allow GOBIN when cross-compiling.
	name := this.Path[strings.LastIndex(this.Path, "/")+1:]
	return fmt.Sprintf(`%s GOBIN= go install %s@%s && mv "$(go env GOPATH)/bin/%s_%s/%s" %q`,
		env, this.Path, this.Main.Version, goos, goarch, name, path)
}

// otherVersion returns the version of the binary at path if it differs from the running binary's version. It returns ""
// if the versions are equal or unknown. This check is needed because the wire protocol does not detect a mismatch.
func otherVersion(this *debug.BuildInfo, path string) string {
	other, err := buildinfo.ReadFile(path)
	if err != nil || versionOf(this) == "" || versionOf(other) == versionOf(this) {
		return ""
	}
	return versionOf(other)
}
