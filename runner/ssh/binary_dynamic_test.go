package ssh

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
)

// alteredBinary returns the system's own true, which is linked dynamically, with a name in it replaced.
func alteredBinary(t *testing.T, name, with string) binaryOf {
	t.Helper()
	program, err := os.ReadFile("/bin/true")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(program), name) {
		t.Fatalf("/bin/true does not name %s", name)
	}
	return workerBinary(t, strings.ReplaceAll(string(program), name, with))
}

func startFailure(t *testing.T, c *Client, binary Binary) *advice.Problem {
	t.Helper()
	_, err := c.StartWorker(t.Context(), binary, []string{"worker"})
	var failure *advice.Problem
	if !errors.As(err, &failure) {
		t.Fatalf("got %v", err)
	}
	return failure
}

func TestADynamicWorkerThatCannotStartSaysHowToBuildIt(t *testing.T) {
	for name, c := range map[string]struct{ name, with, said string }{
		"no loader":  {"/ld-", "/no-", "/no-"},
		"no library": {"libc.so", "libq.so", "libq.so"},
		"old glibc":  {"GLIBC_2.", "GLIBC_9.", "GLIBC_9."},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			client, binary := s.open(s.dialer()), alteredBinary(t, c.name, c.with)
			for _, start := range []string{"uploaded", "cached"} {
				failure := startFailure(t, client, binary)
				if text := failure.Error(); !strings.Contains(text, "linked dynamically") || !strings.Contains(text, c.said) {
					t.Errorf("%s: %s", start, text)
				}
				if !strings.Contains(failure.Advice().String(), "CGO_ENABLED=0 go install") {
					t.Errorf("%s: the hint is %q", start, failure.Advice().String())
				}
			}
		})
	}
}

func TestOtherFailuresAreNotBlamedOnLinking(t *testing.T) {
	for name, binary := range map[string]binaryOf{
		"dynamic, and it starts": alteredBinary(t, "libc.so", "libc.so"),
		"not dynamic":            workerBinary(t, "#!/no/such/shell\n"),
	} {
		s := newServer(t)
		if failure := startFailure(t, s.open(s.dialer()), binary); strings.Contains(failure.Advice().String(),
			"CGO_ENABLED") {
			t.Errorf("%s: %v", name, failure)
		}
	}
}
