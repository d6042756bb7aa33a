package quote

import (
	"os/exec"
	"testing"
)

func TestShellReadsTheWordBack(t *testing.T) {
	for _, word := range []string{"", "a=b/c.yml", "a b", "it's", "a$(id)b", "a\nb", `\`, "*", "~", "ä"} {
		for _, quoted := range []string{Shell(word), ShellIfNeeded(word)} {
			out, err := exec.Command("sh", "-c", "printf '[%s]' "+quoted+" end").Output()
			if err != nil {
				t.Fatal(err)
			}
			if string(out) != "["+word+"][end]" {
				t.Errorf("%s is read as %s", quoted, out)
			}
		}
	}
}
