package settings

import (
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

func TestTempLimitLeavesRoomForAnIndexBuild(t *testing.T) {
	for disk := int64(1 << 30); disk < 4<<40; disk += disk / 50 {
		if limit := int64(deriveTempLimit(disk)) << 20; limit < disk/3 || limit > disk/2 {
			t.Errorf("a disk of %d bytes gets %d", disk, limit)
		}
	}
	if kB := deriveTempLimit(1<<50) << 10; kB >= 1<<31 {
		t.Errorf("PostgreSQL rejects %d kB", kB)
	}
}

func TestOnlyNewClustersGetATempLimit(t *testing.T) {
	describe := func(parameters Map) Map {
		return Map{"postgresql": Map{"parameters": parameters}, RecordKey: Record(parameters)}
	}
	given, removed := Map{"temp_file_limit": "5GB"}, Map{"temp_file_limit": nil}
	for name, c := range map[string]struct {
		atBootstrap, now TempLimit
		before, after    Map
		want             string
	}{
		"an existing cluster":      {0, 1024, Map{}, Map{}, ""},
		"a new cluster":            {1024, 1024, Map{}, Map{}, "1024MB"},
		"the disk has grown":       {1024, 2048, Map{}, Map{}, "2048MB"},
		"a smaller leader":         {1024, 512, Map{}, Map{}, "1024MB"},
		"the inventory sets it":    {1024, 2048, Map{}, given, "5GB"},
		"the inventory removes it": {1024, 1024, Map{}, removed, ""},
		"it is no longer set":      {1024, 1024, given, Map{}, "1024MB"},
		"the same without default": {0, 1024, given, Map{}, ""},
	} {
		live := applyPatch(nil, describe(c.before).WithTempLimit(c.atBootstrap))
		w := Wanted{Settings: describe(c.after), Unmanaged: "remove", TempLimit: c.now}
		live = applyPatch(live, makePatch(w.targetSettings(live), live))
		if got, _ := rest.Parameters(live)["temp_file_limit"].(string); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if again := makePatch(w.targetSettings(live), live); len(again) > 0 {
			t.Errorf("%s: a second run changes %v", name, again)
		}
	}
}
