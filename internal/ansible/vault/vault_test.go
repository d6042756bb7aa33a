package vault

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/inputfile/inputtest"
)

// readGolden returns a file that was encrypted by ansible-vault.
func readGolden(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name+".vault"))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func fixedKey(label, password string) *Key {
	return NewKey(label, "file "+label, func() (string, error) { return password, nil })
}

// With the same salt, pgrun writes exactly the same bytes as ansible-vault.
func TestMatchesAnsibleVault(t *testing.T) {
	for _, c := range []struct{ name, label, password, plain string }{
		{"1.1", DefaultLabel, "correct horse", "password: hunter2hunter2\n"},
		{"1.2", "prod", "battery staple", "password: hunter2hunter2\n"},
		{"block", "", "correct horse", "0123456789abcdef"},
		{"empty", "", "correct horse", ""},
	} {
		text := readGolden(t, c.name)
		for _, saved := range inputtest.Forms(string(text)) {
			plain, err := Keyring{fixedKey("other", c.password)}.Decrypt([]byte(saved))
			if err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
			if string(plain) != c.plain {
				t.Errorf("%s is %q", c.name, plain)
			}
		}
		e, _ := parseEnvelope(text)
		if got, _ := encryptWithSalt([]byte(c.plain), c.password, c.label, e.salt); string(got) != string(text) {
			t.Errorf("%s is written as\n%s", c.name, got)
		}
	}
}

func TestDecryptErrors(t *testing.T) {
	text, right := string(readGolden(t, "1.1")), Keyring{fixedKey("a", "correct horse")}
	missing := NewKey("", "gone", func() (string, error) { return "", errors.New("no such file") })
	for _, c := range []struct {
		text string
		ring Keyring
		want string
	}{
		{text, nil, "no vault password is given"},
		{text, Keyring{fixedKey("a", "x"), fixedKey("b", "y")}, "from file a and from file b is wrong"},
		{string(readGolden(t, "1.2")), right, "--vault-id prod@FILE"},
		{text, Keyring{fixedKey("a", "")}, "from file a is empty"},
		{text, Keyring{missing}, "from gone cannot be read: no such file"},
		{text[:len(text)-5], right, "damaged"},
		{text + "<<<<<<< HEAD\n", right, "damaged"},
		{"$ANSIBLE_VAULT;1.1;AES256\n", right, "damaged"},
		{strings.Replace(text, "1.1", "1.0", 1), right, "format 1.1 or 1.2"},
	} {
		if _, err := c.ring.Decrypt([]byte(c.text)); !strings.Contains(errorText(err), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestOnlyTheNeededPasswordIsReadAndOnlyOnce(t *testing.T) {
	var read []string
	key := func(label string) *Key {
		return NewKey(label, label, func() (string, error) {
			read = append(read, label)
			return "battery staple", nil
		})
	}
	ring := Keyring{key("dev"), key("prod")}
	for range 2 {
		if _, err := ring.Decrypt(readGolden(t, "1.2")); err != nil {
			t.Fatal(err)
		}
	}
	if strings.Join(read, " ") != "prod" {
		t.Errorf("read: %v", read)
	}
}

func TestPasswordFilesAndScripts(t *testing.T) {
	const script = "#!/bin/sh\necho \" pw$*\"\n"
	for _, c := range []struct {
		name, text string
		mode       os.FileMode
		want       string
	}{
		{"file", " two words \r\n\n", 0o600, "two words"},
		{"script.sh", script, 0o700, " pw"},
		{"keys-client.sh", script, 0o700, " pw--vault-id prod"},
		{"failing", "#!/bin/sh\necho pw; exit 2\n", 0o700, "the script failed: exit status 2"},
	} {
		path := filepath.Join(t.TempDir(), c.name)
		if err := os.WriteFile(path, []byte(c.text), c.mode); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadPassword(t.Context(), path, "prod"); got.Text+errorText(err) != c.want {
			t.Errorf("%s: %q, %v", c.name, got, err)
		}
	}
}

// A vault that was encrypted with the mark as a part of the password still opens, and keeps that password.
func TestPasswordFilesAsEditorsSaveThem(t *testing.T) {
	for name, saved := range inputtest.Forms("größe\n") {
		path := filepath.Join(t.TempDir(), "pw")
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		key := NewFileKey("", path, func() (Password, error) { return ReadPassword(t.Context(), path, "") })
		if got, err := key.Password(); got != "größe" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		former := strings.Trim(saved, blanks)
		stored, err := Encrypt([]byte("x"), former, "")
		if err != nil {
			t.Fatal(err)
		}
		_, opener, err := Keyring{key}.Open(stored)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got, _ := opener.Password(); got != former {
			t.Errorf("%s: opened by %q", name, got)
		}
	}
}

func TestWhatIsEncryptedCanBeRead(t *testing.T) {
	const limit = 64 << 10
	text, err := Encrypt(make([]byte, limit), "pw", "prod")
	if err != nil {
		t.Fatal(err)
	}
	if size := len(inputtest.Forms(string(text))["BOM and CRLF"]); size > maxGrowth*limit {
		t.Errorf("a vault of %d bytes has %d", limit, size)
	}
	if maxGrowth*MaxPlain > MaxFile {
		t.Error("the largest vault cannot be read")
	}
}
