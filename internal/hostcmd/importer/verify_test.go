package importer

import (
	"testing"
	"time"
)

// compareRounds returns the verdict on a table whose rounds a function gives.
func compareRounds(read func(round int) (from, to buckets)) string {
	var c comparison
	for round := range 50 {
		from, to := read(round)
		if c.addRound(from, to, time.Unix(int64(round), 0)) {
			return "differs"
		}
		if len(c.open) == 0 {
			return "equal"
		}
	}
	return "undecided"
}

func TestChecksumsTellWritesFromWrongRows(t *testing.T) {
	row := checksum{1, 7}
	for name, c := range map[string]struct {
		want string
		read func(round int) (from, to buckets)
	}{
		"empty":              {"equal", func(int) (buckets, buckets) { return nil, nil }},
		"a busy row":         {"equal", func(n int) (buckets, buckets) { return buckets{2 * n: row}, buckets{2*n + 1: row} }},
		"a flipping row":     {"equal", func(n int) (buckets, buckets) { return buckets{n / 4: row}, buckets{1: row} }},
		"a missing row":      {"differs", func(int) (buckets, buckets) { return buckets{1: row}, nil }},
		"an extra row":       {"differs", func(int) (buckets, buckets) { return nil, buckets{1: row} }},
		"a doubled row":      {"differs", func(int) (buckets, buckets) { return buckets{1: row}, buckets{1: {2, 14}} }},
		"a missing busy row": {"differs", func(n int) (buckets, buckets) { return buckets{n: row, -1: row}, nil }},
		"never at rest":      {"undecided", func(n int) (buckets, buckets) { return buckets{1: {1, int64(n)}}, nil }},
	} {
		if got := compareRounds(c.read); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestTheCopyIsMeasuredByWhatTakesLonger(t *testing.T) {
	for size, want := range map[int64]string{8000: "1 of 2 tables", 1e9: "1.0 GB of 2.0 GB"} {
		l := &link{replicated: []table{{Name: "a", Bytes: size}, {Name: "b", Bytes: size}}}
		if got := l.measureCopy([]pendingTable{{Name: "b"}}).Amount(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestAProofOfFormat6IsVoid(t *testing.T) {
	for stored, want := range map[string]int{"00000001:16400:700 00000001:16500:800": 1, Forward + " 1 1 0": 0} {
		p := startFakePair(t)
		p.local.answers["'verified') found"] = `{"name": "s.t", "value": "` + stored + `"}`
		l := (&task{Request: p.request}).newLink("app")
		l.replicated, l.fingerprint = []table{{Name: "s.t"}}, "1 1"
		due, _, _, err := l.listUnverified(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if l.local.close(t.Context()); len(due) != want {
			t.Errorf("%s: %d tables are due", stored, len(due))
		}
	}
}
