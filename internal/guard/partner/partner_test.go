package partner

import (
	"strings"
	"testing"
)

// listStates returns every state of a cluster, in the order of the table's columns.
func listStates(name, other string) []Side {
	recorded := func(primary string, isStandby bool, epoch int64) Side {
		return Side{Name: name, Primary: primary, HasRecord: true, IsStandby: isStandby, Epoch: epoch, Partner: other}
	}
	stranger := recorded("db", false, 9)
	stranger.Partner = "rome"
	return []Side{
		{Name: name}, {Name: name, Primary: "db"},
		recorded("", true, 5), recorded("", true, 7),
		recorded("", false, 5), recorded("", false, 7),
		recorded("db", false, 5), recorded("db", false, 7),
		recorded("db", true, 5), stranger,
	}
}

func TestAllStatesOfBothSides(t *testing.T) {
	verdicts := map[string]Verdict{".": Unknown, "L": Leads, "F": Follows, ">": Supersedes, "<": Superseded, "=": Tied}
	// A row is the own state, a column the partner's, in the same order.
	table := []struct{ own, row string }{
		{"unreachable" /*                        */, ". . . . . . . . . ."},
		{"writes, but its record is unknown" /*  */, ". = L L = = = = = ="},
		{"standby, epoch 5" /*                   */, ". F . . F F F F F F"},
		{"standby, epoch 7" /*                   */, ". F . . F F F F F F"},
		{"stopped primary, epoch 5" /*           */, ". = L L = < = < = ="},
		{"stopped primary, epoch 7" /*           */, ". = L L > = > = > ="},
		{"running primary, epoch 5" /*           */, ". = L L = < = < = ="},
		{"running primary, epoch 7" /*           */, ". = L L > = > = > ="},
		{"standby promoted by hand, epoch 5" /*  */, ". = L L = < = < = ="},
		{"primary of a third cluster, epoch 9" /**/, ". = L L = = = = = ="},
	}
	others := listStates("milan", "paris")
	for i, own := range listStates("paris", "milan") {
		for j, cell := range strings.Fields(table[i].row) {
			if got := Compare(own, others[j]); got != verdicts[cell] {
				t.Errorf("%s, beside %s: %s, want %s", table[i].own, table[j].own, got, verdicts[cell])
			}
		}
	}
}

func TestMergeKeepsTheNewestRecordAndThePrimary(t *testing.T) {
	views := []Side{
		{HasRecord: true, IsStandby: true, Epoch: 5, Partner: "milan"}, // down since before the failover
		{HasRecord: true, Epoch: 7, Partner: "milan"},
		{HasRecord: true, Epoch: 9, Partner: "paris"}, // a copy of milan's data
		{Primary: "db2"},
		{},
	}
	want := Side{Name: "paris", Primary: "db2", HasRecord: true, Epoch: 7, Partner: "milan"}
	for first := range views {
		got := Side{Name: "paris"}
		for i := range views {
			got = got.Merge(views[(first+i)%len(views)])
		}
		if got != want {
			t.Errorf("beginning with view %d: %+v", first, got)
		}
	}
}
