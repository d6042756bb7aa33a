package adopt

import (
	"strings"
	"testing"
)

func TestTheLanguageOfMessagesIsNotCopied(t *testing.T) {
	for value, warns := range map[string]bool{"de_DE.UTF-8": true, "en_US.UTF-8": false, "C.UTF-8": false, "": false} {
		s := Source{Settings: []setting{
			{Name: "lc_messages", Category: "Client Connection Defaults", Type: "string", Value: value, Set: true},
		}}
		copied, _ := s.copiedParameters()
		if len(copied) > 0 || strings.Contains(strings.Join(s.warnings, ""), "lc_messages") != warns {
			t.Errorf("%q: copies %v, warns %q", value, copied, s.warnings)
		}
	}
}
