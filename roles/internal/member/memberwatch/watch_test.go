package memberwatch

import "testing"

func TestIsRewinding(t *testing.T) {
	const started, running = "INFO: postmaster pid=70", "INFO: running pg_rewind from db3 in progress"
	for name, c := range map[string]struct {
		lines []string
		want  bool
	}{
		"no rewind":     {[]string{started}, false},
		"running":       {[]string{started, running, "INFO: Lock owner: db3; I am db1"}, true},
		"done":          {[]string{running, "INFO: pg_rewind exit code=0"}, true},
		"failed":        {[]string{running, "INFO: pg_rewind exit code=1"}, false},
		"started since": {[]string{running, "INFO: pg_rewind exit code=0", started}, false},
	} {
		if got := isRewinding(c.lines); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
