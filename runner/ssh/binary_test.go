package ssh

import (
	"bytes"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// watched signals when a binary is looked up.
type watched struct {
	binaryOf
	once   sync.Once
	looked chan struct{}
}

func (w *watched) For(goos, goarch string) (string, error) {
	w.once.Do(func() { close(w.looked) })
	return w.binaryOf.For(goos, goarch)
}

// The test would hang if only StartWorker hashed the binary.
func TestTheBinaryIsHashedAhead(t *testing.T) {
	s := newServer(t)
	d := s.dialer()
	self := &watched{binaryOf: workerBinary(t, echoWorker), looked: make(chan struct{})}
	d.HashAhead(self)
	<-self.looked
	stream, err := s.open(d).StartWorker(t.Context(), self, []string{"worker"})
	if err != nil {
		t.Fatal(err)
	}
	stream.Close()
}

// The hosts' gzip has to join the members, also empty ones.
func TestGzipUnpacksTheBinary(t *testing.T) {
	for _, size := range []int{0, 1, 12, 1<<20 + 1} {
		content, path := make([]byte, size), filepath.Join(t.TempDir(), "pgrun")
		rand.Read(content)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		packed, err := packFile(path)
		if err != nil {
			t.Fatal(err)
		}
		gunzip := exec.Command("gzip", "-dc")
		gunzip.Stdin = bytes.NewReader(packed)
		got, err := gunzip.Output()
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, content) {
			t.Errorf("%d bytes come back as %d others", size, len(got))
		}
	}
}

func TestAFarHostGetsTheWholeWindow(t *testing.T) {
	for roundTrip, want := range map[time.Duration]int{0: 8, 10 * time.Millisecond: 20, 100 * time.Millisecond: 64} {
		if got := inFlight(roundTrip); got != want {
			t.Errorf("%s: %d packets, want %d", roundTrip, got, want)
		}
	}
}
