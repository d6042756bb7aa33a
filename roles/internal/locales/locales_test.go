package locales

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// newHost returns a host with the package locales, and these locales in its archive.
func newHost(archive ...string) *fake.Host {
	h := fake.New()
	h.Put(supportedPath, "de_DE.UTF-8 UTF-8\nde_DE ISO-8859-1\nde_DE@euro ISO-8859-15\nen_IN UTF-8\nen_US.UTF-8 UTF-8\n")
	for _, source := range []string{"de_DE", "de_DE@euro", "en_IN", "en_US"} {
		h.Put(sourcesDir+"/"+source, "")
	}
	for _, charmap := range []string{"UTF-8", "ISO-8859-1", "ISO-8859-15"} {
		h.Put(charmapsDir+"/"+charmap+".gz", "")
	}
	h.Put(listPath, "# de_DE ISO-8859-1\n# en_US.UTF-8 UTF-8\n")
	h.Say("C\nC.utf8\n"+strings.Join(archive, "\n"), "locale", "-a")
	for _, program := range []string{"rm", "localedef", "chmod", "find"} {
		h.Say("", program)
	}
	h.Answer(func(c modules.Command) (string, error) {
		h.Put(c.Argv[3]+"/LC_IDENTIFICATION", "")
		return "", nil
	}, "mv")
	return h
}

func TestEachSpellingIsGeneratedOnce(t *testing.T) {
	for _, c := range []struct{ locale, folder, made, list string }{
		{"en_US.UTF-8", "en_US.utf8", "-i en_US -f UTF-8", "# de_DE ISO-8859-1\nen_US.UTF-8 UTF-8\n"},
		{"en_US.utf8", "en_US.utf8", "-i en_US -f UTF-8", "# de_DE ISO-8859-1\nen_US.UTF-8 UTF-8\n"},
		{"de_DE", "de_DE", "-i de_DE -f ISO-8859-1", "de_DE ISO-8859-1\n# en_US.UTF-8 UTF-8\n"},
		{"de_DE@euro", "de_DE@euro", "-i de_DE@euro -f ISO-8859-15", "\nde_DE@euro ISO-8859-15\n"},
		{"de_DE.iso885915", "de_DE.iso885915", "-i de_DE -f ISO-8859-15", "\nde_DE.ISO-8859-15 ISO-8859-15\n"},
		{"en_IN.UTF-8", "en_IN.utf8", "-i en_IN -f UTF-8", "\nen_IN.UTF-8 UTF-8\n"},
	} {
		h, m := newHost(), generatedLocale{locale: c.locale}
		change, err := m.Check(t.Context(), h)
		if change == nil {
			t.Fatalf("%s: no change: %v", c.locale, err)
		}
		if err := change.Apply(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		if log := h.Log(); !strings.Contains(log, c.made) || !strings.Contains(log, compiledDir+"/"+c.folder) {
			t.Errorf("%s:\n%s", c.locale, log)
		}
		if list := h.Content(listPath); !strings.HasSuffix(list, c.list) {
			t.Errorf("%s: the list is\n%s", c.locale, list)
		}
		if change, err := m.Check(t.Context(), h); change != nil || err != nil {
			t.Errorf("%s, again: %v, %v", c.locale, change, err)
		}
	}
}

func TestArchiveIsEnoughWhereTheServerSeesIt(t *testing.T) {
	for _, unseen := range []bool{false, true} {
		change, err := generatedLocale{locale: "en_US.UTF-8", unseen: unseen}.Check(t.Context(), newHost("en_US.utf8"))
		if err != nil || (change != nil) != unseen {
			t.Errorf("unseen %v: %v, %v", unseen, change, err)
		}
	}
}

func TestFailureLeavesNoLocale(t *testing.T) {
	h := newHost()
	h.Fail(4, "No space left on device", "localedef")
	err := generatedLocale{locale: "de_DE"}.compileLocale(t.Context(), h)
	if err == nil || !strings.Contains(err.Error(), "No space") || strings.Contains(h.Log(), "mv -T") {
		t.Errorf("%v\n%s", err, h.Log())
	}
}

func TestUnknownLocalesGetANearName(t *testing.T) {
	for locale, near := range map[string]string{
		"en_us.utf8": "en_US.UTF-8", "en-US": "en_US.UTF-8", "de_DR.UTF-8": "de_DE.UTF-8", "de_DE.UTF-9": "de_DE.UTF-8",
		"klingon": "", "../locales/de_DE.UTF-8": "",
	} {
		var unknown *UnknownError
		if _, err := Charmap(t.Context(), newHost(), locale); !errors.As(err, &unknown) || unknown.Near != near {
			t.Errorf("%s: %v", locale, err)
		}
	}
	if _, err := Charmap(t.Context(), fake.New(), "de_DE"); !errors.Is(err, ErrNoSources) {
		t.Errorf("without the package: %v", err)
	}
}

func TestNeeded(t *testing.T) {
	got := Needed("sv_SE.UTF-8", "C", "POSIX", "", "C.utf8", "C.UTF-8", "de_DE", "sv_SE.utf8", "de_DE.UTF-8")
	if want := []string{"de_DE", "de_DE.UTF-8", "sv_SE.UTF-8"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSameTag(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"sv_se", "sv-SE", true}, {"root", "und", true}, {"en-u-kn-true-kf-upper", "en-u-kf-upper-kn", true},
		{"sv", "sv-SE", false}, {"de", "de-u-co-phonebk", false}, {"en-u-kn-false", "en-u-kn", false},
	} {
		if SameTag(c.a, c.b) != c.same {
			t.Errorf("%s and %s: want %v", c.a, c.b, c.same)
		}
	}
}
