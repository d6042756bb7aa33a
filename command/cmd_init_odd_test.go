package command

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/escape/escapetest"
)

// generateInitFlags returns the flags of a valid cluster, of which one has an odd value.
func generateInitFlags(random *rand.Rand, odd string) []string {
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	topology := pick("bare-minimum", "simple", "reference", "production")
	size := map[string]int{"bare-minimum": 3, "simple": 5, "reference": 5, "production": 7}[topology]
	prefix := pick("10.1.0.", "fd00::")
	var hosts []string
	for _, last := range "1234567"[:size] {
		hosts = append(hosts, prefix+string(last))
	}
	flags := map[string]string{"topology": topology, "hosts": strings.Join(hosts, ","), "hardened": pick("true", "false")}
	if topology == "reference" || topology == "production" {
		flags["address"] = pick("none", prefix+"99")
	}
	if topology != "production" {
		flags["backup"] = pick("none", prefix+"50")
	}
	switch flag := pick("user", "name", "database", "database", "hosts", "networks", "address", "backup", "s3"); flag {
	case "hosts":
		flags[flag] = odd + "=" + flags[flag]
	case "networks":
		flags[flag] = "10.0.0.0/8," + odd
	case "address":
		flags[flag] = prefix + "99" + odd
	case "backup":
		flags[flag] = odd + "=" + prefix + "50"
	case "s3":
		flags["backup"], flags["s3-region"], flags["s3-endpoint"] = "s3://bucket/"+odd, "eu", "s3.test"
	default:
		flags[flag] = odd
	}
	var args []string
	for name, value := range flags {
		args = append(args, "--"+name+"="+value)
	}
	return args
}

func TestWhatInitAcceptsPassesTheSyntaxCheck(t *testing.T) {
	random, values, accepted := rand.New(rand.NewPCG(1, 2)), escapetest.Strings(20), 0
	random.Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
	values = values[:40] // each starts pgrun twice
	for _, odd := range values {
		args := generateInitFlags(random, odd)
		dir, out, code := initIn(t, nil, args...)
		if code != 0 {
			if left, err := os.ReadDir(dir); err != nil || len(left) > 0 || strings.Contains(out, "goroutine") {
				t.Errorf("%q leaves %v: %v\n%s", args, left, err, out)
			}
			continue
		}
		accepted++
		for _, name := range []string{"s3_key", "s3_secret"} {
			if err := os.WriteFile(filepath.Join(dir, "secrets", name), []byte("of the storage"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		check := exec.CommandContext(t.Context(), "pgrun", "site.yml", "-i", "inventory.yml", "--syntax-check")
		check.Dir, check.Env = dir, []string{"HOME=" + dir, "PATH=" + os.Getenv("PATH")}
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("%q: %v\n%s", args, err, out)
		}
	}
	if accepted < len(values)/5 {
		t.Errorf("init accepts only %d of %d clusters", accepted, len(values))
	}
}
