package repo

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// compressSegment returns as much of an archived segment as a command's output keeps.
func compressSegment(t *testing.T, size uint32) string {
	segment := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(segment)
	binary.NativeEndian.PutUint32(segment[32:], size)
	w, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	return string(w.EncodeAll(segment, nil)[:512<<10])
}

// The only backup starts in the first segment of a 4 GB block. Four segments follow, and then the next block.
func TestSegmentSizeThatNoBackupReveals(t *testing.T) {
	const label, first = "20261221-010003F", "000000010000000500000000"
	s, err := Parse([]byte(`[{"archive":[{"id":"17-1","database":{"id":1,"repo-key":1},"max":"000000010000000600000003"}],
		"db":[{"id":1,"repo-key":1,"system-id":7}],"backup":[{"label":"` + label + `","database":{"id":1,"repo-key":1},
		"archive":{"start":"` + first + `","stop":"` + first + `"},"lsn":{"start":"5/28"}}]}]`))
	if err != nil {
		t.Fatal(err)
	}
	type file struct{ Size, Time int }
	dirs, all := map[string]map[string]file{}, map[string]file{}
	for _, dir := range []string{"0000000100000005", "0000000100000006"} {
		dirs[dir] = map[string]file{}
		for number := range 4 {
			name := fmt.Sprintf("%s%08X-abc.zst", dir, number)
			dirs[dir][name], all["17-1/"+dir+"/"+name] = file{9, 100}, file{9, 100}
		}
	}
	list, _ := json.Marshal(all)
	for size, want := range map[uint32]string{1 << 30: "", 16 << 20: "000000010000000500000004", 5: "is damaged"} {
		h, c, content := fake.New(), Client{Stanza: "orders"}, compressSegment(t, size)
		h.Say(content, "pgbackrest", "repo-get")
		h.Answer(func(command modules.Command) (string, error) {
			files, isDir := dirs[path.Base(command.Argv[len(command.Argv)-1])]
			text, err := json.Marshal(files)
			switch {
			case !isDir:
				return label + " 0000000100000005 0000000100000006", nil
			case !strings.Contains(fmt.Sprint(command.Argv), "json"):
				return strings.ReplaceAll(string(text), `"`, " "), err
			}
			return string(text), err
		}, "pgbackrest", "repo-ls")
		check := func(what, missing string, err error) {
			if got := fmt.Sprint(missing, err); !strings.Contains(got, want) || want == "" && got != "<nil>" {
				t.Errorf("%s with segments of %d bytes: %s, want %q", what, size, got, want)
			}
		}
		missing, _, err := s.Gap(t.Context(), h, c, s.Backups[0], 0)
		check("Gap", missing, err)
		reach, err := s.ReadReach(t.Context(), h, c, 1)
		check("ReadReach", reach.Missing, err)
		periods, err := s.ReadPeriods(t.Context(), h, c, 1)
		check("ReadPeriods", reachOf(periods).Missing, err)
		count, err := s.Missing(string(list), time.Now(), func(string) (string, error) { return content, nil })
		if lacks, isValid := map[uint32]int64{1 << 30: 0, 16 << 20: 252}[size]; isValid != (err == nil) ||
			isValid && (count == nil || count.SinceLast != lacks) {
			t.Errorf("Missing with segments of %d bytes: %v, %v", size, count, err)
		}
	}
}
