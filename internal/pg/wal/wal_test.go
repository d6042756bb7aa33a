package wal

import (
	"slices"
	"testing"
)

func TestParseLSN(t *testing.T) {
	for text, want := range map[string]string{"0/0": "0/0", "a/0000002b": "A/2B", "FFFFFFFF/1": "FFFFFFFF/1"} {
		got, err := ParseLSN(text)
		if err != nil {
			t.Fatal(err)
		}
		if got.String() != want {
			t.Errorf("%s is %s, want %s", text, got, want)
		}
	}
	for _, text := range []string{"", "12", "1/", "1/2/3", "1/123456789", "-1/2", "0/1 x"} {
		if _, err := ParseLSN(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestSegmentsOfAnySize(t *testing.T) {
	const at = LSN(0x2_C5300028)
	for size, name := range map[int64]string{
		1 << 20: "0000000A0000000200000C53", 16 << 20: "0000000A00000002000000C5", 1 << 30: "0000000A0000000200000003",
	} {
		s := NewSegment(10, at.SegmentNumber(size), size)
		if s.String() != name || s.Dir() != name[:16] || SegmentOf(name+"-0a1b.zst") != s {
			t.Errorf("%d bytes: %s, want %s", size, s, name)
		}
		if s.Start(size) != at&^LSN(size-1) || s.Number(size) != at.SegmentNumber(size) {
			t.Errorf("%s starts at %s, and has the number %d", name, s.Start(size), s.Number(size))
		}
	}
}

func TestNames(t *testing.T) {
	type kind struct {
		timeline             int
		isSegment, isHistory bool
	}
	for name, want := range map[string]kind{
		"0000000A00000002000000C5": {10, true, false}, "0000000A00000002000000C5.partial": {timeline: 10},
		"0000000A0000x002000000C5": {timeline: 10}, "0000000A.history": {10, false, true},
		"0000000A.history.ready": {timeline: 10}, "RECOVERYXLOG": {}, "": {},
	} {
		if got := (kind{TimelineOf(name), IsSegment(name), IsHistory(name)}); got != want {
			t.Errorf("%q: %+v, want %+v", name, got, want)
		}
	}
}

func TestParseHistory(t *testing.T) {
	want := []Ancestor{{1, 0x50000A0}, {10, 0x1_0B000000}}
	for text, isValid := range map[string]bool{
		"1\t0/50000A0\tno recovery target specified\n\n10\t1/B000000\tat restore point \"x\"\n": true,
		"# by hand\r\n 1 0/050000a0\r\n10 1/B000000":                                            true,
		"1\t0/50000A0\tx\n10\t1/B000000\tx\n11\t1/":                                             false,
		"1\t0/50000A0\tx\nrest\n10\t1/B000000\tx\n":                                             false,
	} {
		h, err := ParseHistory(12, text)
		if (err == nil) != isValid {
			t.Errorf("%q: %v", text, err)
		}
		if !slices.Equal(h.Ancestors, want) || h.Start() != want[1].End {
			t.Errorf("%q: %+v", text, h)
		}
	}
}

func TestSegmentOnHistory(t *testing.T) {
	const size = 16 << 20
	h := History{5, []Ancestor{{1, 0x20000A0}, {2, 0x2000F00}, {4, 0x4000000}}}
	for number, want := range []int{1, 1, 4, 4, 5, 5} {
		s := h.Segment(uint64(number), size)
		if s.Timeline != want || h.IsInherited(s, size) != (want < 5) {
			t.Errorf("segment %d is %s, want timeline %d", number, s, want)
		}
	}
	if h.IsInherited(NewSegment(1, 2, size), size) || h.IsInherited(NewSegment(3, 1, size), size) {
		t.Error("a segment with a switch, or of another branch, is inherited")
	}
	early := History{3, []Ancestor{{1, 0x8000000}, {2, 0x4000000}}}
	if s := early.Segment(5, size); s.Timeline != 3 {
		t.Errorf("after an early target: %s", s)
	}
}
