package report

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

func TestConjugate(t *testing.T) {
	for _, want := range []string{
		"create/created/creating", "copy/copied/copying", "replay/replayed/replaying", "free/freed/freeing",
		"drop/dropped/dropping", "unpin/unpinned/unpinning", "format/formatted/formatting", "admit/admitted/admitting",
		"limit/limited/limiting", "open/opened/opening", "offer/offered/offering", "render/rendered/rendering",
		"renew/renewed/renewing", "wait/waited/waiting", "read/read/reading", "reread/reread/rereading",
		"reset/reset/resetting", "rewind/rewound/rewinding", "undo/undid/undoing", "begin/began/beginning",
		"shut down/shut down/shutting down", "re-run/re-ran/re-running",
		"stop, mask and set aside/stopped, masked and set aside/stopping, masking and setting aside",
	} {
		word, _, _ := strings.Cut(want, "/")
		verb := modules.Verb(word)
		got := conjugate(verb, infinitive) + "/" + conjugate(verb, pastTense) + "/" + conjugate(verb, progressive)
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
