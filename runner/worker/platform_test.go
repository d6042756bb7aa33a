package worker

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
)

func TestAMissingWorkerIsExplained(t *testing.T) {
	folder := t.TempDir()
	_, err := Self{executable: filepath.Join(folder, "pgrun")}.For("linux", "riscv64")
	if err == nil {
		t.Fatal("a worker was found")
	}
	want := `CGO_ENABLED=0 GOOS=linux GOARCH=riscv64 go build -o "` + folder + `/pgrun-linux-riscv64"`
	if !strings.Contains(err.Error(), want) {
		t.Errorf("got %v", err)
	}
}

func TestBuildHintUsesTheInstalledVersion(t *testing.T) {
	this := &debug.BuildInfo{Path: "example.org/pgrun", Main: debug.Module{Version: "v1.2.3", Sum: "h1:x"}}
	want := `CGO_ENABLED=0 GOOS=linux GOARCH=amd64 GOBIN= go install example.org/pgrun@v1.2.3 && ` +
		`mv "$(go env GOPATH)/bin/linux_amd64/pgrun" "/go/bin/pgrun-linux-amd64"`
	if got := howToBuild(this, "linux", "amd64", "/go/bin/pgrun-linux-amd64"); got != want {
		t.Errorf("got %s", got)
	}
}

// ofVersion writes a copy of the test binary that has another version.
func ofVersion(t *testing.T, version string) string {
	t.Helper()
	program, err := os.ReadFile(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	main := thisBuild().Main
	line := func(version string) string { return "mod\t" + main.Path + "\t" + version + "\t" }
	version += strings.Repeat("0", len(main.Version)-len(version)) // keep the length, so that offsets stay valid
	path := filepath.Join(t.TempDir(), "pgrun")
	program = []byte(strings.ReplaceAll(string(program), line(main.Version), line(version)))
	if err := os.WriteFile(path, program, 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestAWorkerOfAnotherVersionIsNoticed(t *testing.T) {
	path := ofVersion(t, "v1.2.30")
	built := func(version string) *debug.BuildInfo { return &debug.BuildInfo{Main: debug.Module{Version: version}} }
	found := otherVersion(built("v2.0.0"), path)
	if !strings.HasPrefix(found, "v1.2.30") {
		t.Fatalf("the other version is %q", found)
	}
	for _, version := range []string{found, "(devel)"} {
		if got := otherVersion(built(version), path); got != "" {
			t.Errorf("%s refuses %s", version, got)
		}
	}
}
