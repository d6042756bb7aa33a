package bundle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func formatEntry(name, version, content string) string {
	return fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: all\nDescription: x\n Filename: stays\n"+
		"Filename: ../../etc/shadow\nSize: %d\nSHA256: %s\n\n", name, version, len(content), Digest(content))
}

func TestParseIndex(t *testing.T) {
	index, err := ParseIndex(formatEntry("zsh", "1:5.9~rc1-1+b2", "a") + "\n" + formatEntry("bash", "5", "b") +
		formatEntry("bash", "5", "other"))
	if err != nil {
		t.Fatal(err)
	}
	if index.Sums() != Digest("b")+"  bash_5_all.deb\n"+Digest("a")+"  zsh_1%3a5.9~rc1-1+b2_all.deb\n" {
		t.Errorf("sums:\n%s", index.Sums())
	}
	if text := index.Text(); strings.Contains(text, "shadow") || !strings.Contains(text, "\n Filename: stays\n") {
		t.Errorf("text:\n%s", text)
	}
	if again, _ := ParseIndex(index.Text()); !slices.Equal(again, index) {
		t.Errorf("read back as %v", again)
	}
	for spec, want := range map[string]bool{
		"bash": true, "bash=5": true, "zsh=1:5.*": true, "bash=4*": false, "ba": false,
	} {
		if index.Has(spec) != want {
			t.Errorf("Has(%q) is not %v", spec, want)
		}
	}
	good := formatEntry("bash", "5", "b")
	for text, want := range map[string]string{
		formatEntry("../bash", "5", "b"):                "no valid Package",
		formatEntry("bash", "5/../../x", "b"):           "no valid Package",
		strings.Replace(good, "SHA256", "MD5sum", 1):    "(bash) has no valid SHA256",
		strings.Replace(good, "Size: 1", "Size: -1", 1): "(bash) has no valid Size",
	} {
		if _, err := ParseIndex(text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q for\n%s", err, want, text)
		}
	}
}

func TestParseSimulation(t *testing.T) {
	got := ParseSimulation(`Inst libpq5:amd64 [17.1-1] (17.2-1 volatile-packages-file [amd64]) [psql:amd64 ]
Inst patroni (1:4.0-1 Debian:13/stable, lab [all])
Conf patroni (1:4.0-1 Debian:13/stable [all])
`)
	if !slices.Equal(got, []string{"libpq5=17.2-1", "patroni=1:4.0-1"}) {
		t.Errorf("got %q", got)
	}
}

// fakeController serves a bundle with one file that needs several requests, and a small one.
type fakeController struct {
	dir       string
	index     Index
	sent      int
	diesAfter int // bytes; 0 is never
}

func newFakeController(t *testing.T) *fakeController {
	c := &fakeController{dir: t.TempDir()}
	large := strings.Repeat("0123456789", maxBatch/4)
	c.index, _ = ParseIndex(formatEntry("large", "1", large) + formatEntry("small", "1", "small"))
	writeFile(t, filepath.Join(c.dir, "large_1_all.deb"), large)
	writeFile(t, filepath.Join(c.dir, "small_1_all.deb"), "small")
	return c
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), FileMode); err != nil {
		t.Fatal(err)
	}
}

func (c *fakeController) fetchInto(dir string) error {
	client := Client{Ask: func(_ context.Context, _ string, body []byte) ([]byte, error) {
		if c.diesAfter > 0 && c.sent >= c.diesAfter {
			return nil, os.ErrClosed
		}
		var ranges []Range
		if err := json.Unmarshal(body, &ranges); err != nil {
			return nil, err
		}
		data, err := c.index.ReadRanges(c.dir, ranges)
		c.sent += len(data)
		return data, err
	}}
	return client.FetchFiles(context.Background(), dir, c.index, func(int64) {})
}

func (c *fakeController) interruptFetch(t *testing.T, dir string) {
	t.Helper()
	c.diesAfter = 1
	if err := c.fetchInto(dir); !errors.Is(err, os.ErrClosed) {
		t.Fatal(err)
	}
	c.diesAfter = 0
	if complete, _ := filepath.Glob(dir + "/*.deb"); len(complete) > 0 {
		t.Fatalf("apt would take %s for complete", complete)
	}
}

func (c *fakeController) wantFetched(t *testing.T, dir string, sent int64) {
	t.Helper()
	if err := c.fetchInto(dir); err != nil {
		t.Fatal(err)
	}
	if files, _ := os.ReadDir(dir); len(c.index.Lacking(dir)) > 0 || len(files) != 2 || int64(c.sent) != sent {
		t.Errorf("%v after %d bytes, want both packages after %d", files, c.sent, sent)
	}
}

func TestAKilledTransferContinuesWithinAFile(t *testing.T) {
	c, dir := newFakeController(t), t.TempDir()
	c.interruptFetch(t, dir)
	c.wantFetched(t, dir, c.index.Size())
	c.wantFetched(t, dir, c.index.Size())
}

func TestDamagedFilesOfTheHostAreSentAgain(t *testing.T) {
	c, dir := newFakeController(t), t.TempDir()
	c.interruptFetch(t, dir)
	partial, _ := filepath.Glob(filepath.Join(dir, PartialPattern))
	writeFile(t, partial[0], strings.Repeat("\x00", maxBatch))
	writeFile(t, filepath.Join(dir, "small_1_all.deb"), "SMALL")
	c.wantFetched(t, dir, c.index.Size()+c.index[0].Size)
}

func TestAFileWithAnotherChecksumNeverGetsItsName(t *testing.T) {
	c, dir := newFakeController(t), t.TempDir()
	writeFile(t, filepath.Join(c.dir, "small_1_all.deb"), "SMALL")
	if err := c.fetchInto(dir); !errors.Is(err, ErrChecksum) {
		t.Errorf("got %v", err)
	}
	if files, _ := os.ReadDir(dir); len(files) != 1 || files[0].Name() != "large_1_all.deb" {
		t.Errorf("the host has %v", files)
	}
}

func TestAHostReadsNothingButPackages(t *testing.T) {
	c := newFakeController(t)
	writeFile(t, filepath.Join(c.dir, "secret"), "x")
	for _, ranges := range [][]Range{
		{{"secret", 0, 1}}, {{"small_1_all.deb", -1, 1}}, {{"small_1_all.deb", 0, -1}}, {{"small_1_all.deb", 0, 6}},
		{{"large_1_all.deb", 0, maxBatch}, {"small_1_all.deb", 0, 1}},
	} {
		if data, err := c.index.ReadRanges(c.dir, ranges); err == nil {
			t.Errorf("%v returns %d bytes", ranges, len(data))
		}
	}
}

func TestAHostMayLackAptsCache(t *testing.T) {
	c, dir := newFakeController(t), filepath.Join(t.TempDir(), "apt", "archives")
	if err := CheckSpace(dir, 1); err != nil {
		t.Error(err)
	}
	c.wantFetched(t, dir, c.index.Size())
}

func TestFilesMustFitTheDisk(t *testing.T) {
	_, err := NewReceiver(t.TempDir(), Index{{Size: 1 << 60}})
	if _, is := errors.AsType[*SpaceError](err); !is {
		t.Errorf("got %v", err)
	}
}
