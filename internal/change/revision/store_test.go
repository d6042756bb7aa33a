package revision

import (
	"strconv"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestTheLogIsBoundedAndPrivate(t *testing.T) {
	h, update := fake.New(), Record{State: State{Latest: Origin{ID: "last"}}}
	for i := range maxRevisions + 5 {
		update.Log = append(update.Log, Revision{Origin: Origin{ID: strconv.Itoa(i), Number: i + 1}})
	}
	if err := Write(t.Context(), h, "orders", update); err != nil {
		t.Fatal(err)
	}
	if got := Read(t.Context(), h, "orders"); got.Damage != "" || len(got.Log) != maxRevisions || got.Log[0].Number != 6 {
		t.Errorf("%d revisions, damage %q", len(got.Log), got.Damage)
	}
	if stat, _ := h.Lstat(t.Context(), Path("orders")); stat.Mode != 0o600 || stat.UID != 0 {
		t.Errorf("the record is %+v", stat)
	}
}

// With another digest, every stored secret would look changed.
func TestTheDigestStaysTheSame(t *testing.T) {
	if got := new(Digests).compute("salt", "patroni.superuser_password", "secret"); got != "tWLCgOKizgSplAYgy5FSig" {
		t.Errorf("got %s", got)
	}
}

func TestLongListsShowWhatDiffers(t *testing.T) {
	const a, b = `"höst all all 10.1.0.0/16 cert, or so"`, "{port: 22, to: [db1, db2]}"
	for _, c := range []struct{ before, after, want string }{
		{"[x, y]", "[x, z]", "[x, y] -> [x, z]"},
		{"[" + a + ", x, y, " + b + "]", "[" + a + ", y, x, " + b + "]", "[..., x, y, ...] -> [..., y, x, ...]"},
		{"[" + b + ", " + a + "]", "[" + a + "]", "[" + b + ", ...] -> [...]"},
		{"- " + a, "[" + a, "- " + a + " -> [" + a},
	} {
		if _, got := Describe(runner.KeyChange{Kind: KeyChanged, Old: c.before, New: c.after}); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
