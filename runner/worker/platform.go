package worker

import (
	"debug/buildinfo"
	"fmt"
	"runtime/debug"
	"strings"
)

// thisBuild returns what the Go tool wrote into this program.
func thisBuild() *debug.BuildInfo {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info
	}
	return &debug.BuildInfo{}
}

// versionOf returns "" for a program that was built without version control.
func versionOf(info *debug.BuildInfo) string {
	if info.Main.Version == "(devel)" {
		return ""
	}
	return info.Main.Version
}

// howToBuild returns the command that puts this program for another platform at path.
func howToBuild(this *debug.BuildInfo, goos, goarch, path string) string {
	env := fmt.Sprintf("CGO_ENABLED=0 GOOS=%s GOARCH=%s", goos, goarch)
	if this.Main.Sum == "" { // it came from a folder, and its version may not be published
		return fmt.Sprintf("%s go build -o %q, in the folder of its source", env, path)
	}
	// Go refuses GOBIN for another platform.
	name := this.Path[strings.LastIndex(this.Path, "/")+1:]
	return fmt.Sprintf(`%s GOBIN= go install %s@%s && mv "$(go env GOPATH)/bin/%s_%s/%s" %q`,
		env, this.Path, this.Main.Version, goos, goarch, name, path)
}

// otherVersion returns the version of the program at path, if that is known to
// differ from this one's. Controller and worker compare no versions on the wire.
func otherVersion(this *debug.BuildInfo, path string) string {
	other, err := buildinfo.ReadFile(path)
	if err != nil || versionOf(this) == "" || versionOf(other) == versionOf(this) {
		return ""
	}
	return versionOf(other)
}
