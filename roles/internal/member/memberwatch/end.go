package memberwatch

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
)

var (
	patroniTime = regexp.MustCompile(`^\d{4}-\d\d-\d\d [\d:,]+ `)
	// patroniMessage leaves out the frames of a traceback, and the output of pg_controldata.
	patroniMessage = regexp.MustCompile(`^(INFO|WARNING|ERROR|CRITICAL|[\w.]+(Error|Exception)|pg_\w+): `)
)

// QuoteEnd returns the last messages of Patroni, whatever their level, and the last fatal ones of the server.
func (m Member) QuoteEnd(ctx context.Context, r modules.Reader) string {
	var lines []string
	for _, line := range journald.Read(ctx, r, conf.Unit, journald.Recently()) {
		if !strings.Contains(line, "INFO: Lock owner: ") {
			lines = append(lines, journald.Clean(patroniTime.ReplaceAllString(line, "")))
		}
	}
	text := "Patroni has logged nothing lately."
	if last := journald.Matching(lines, patroniMessage, 3); len(last) > 0 {
		text = "Patroni last logged: " + strings.TrimSuffix(strings.Join(last, "; "), ".") + "."
	}
	if fatal := ListTexts(fatalAmong(m.serverLog(ctx, r, journald.Recently()))); len(fatal) > 0 {
		text += " The server logged: " + journald.Clean(strings.Join(fatal, "; ")) + "."
	}
	return text
}
