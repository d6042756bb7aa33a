package scaffold

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/pgrun/pgrun/command/internal/schema"
)

// withSchemaLine returns a YAML file with the comment by which yaml-language-server finds its schema.
func withSchemaLine(reference string, text []byte) []byte {
	return fmt.Appendf(nil, "# yaml-language-server: $schema=%s\n%s", reference, text)
}

// ensureSchema writes the inventory's JSON Schema into a directory. It keeps a file of that name, which may have the
// roles of another program.
func ensureSchema(out io.Writer, dir string, text []byte) error {
	path := filepath.Join(dir, schema.FileName)
	info, err := os.Lstat(path)
	if err != nil {
		return createFile(path, text, 0o644)
	}
	if info.Mode().IsRegular() {
		if existing, _ := os.ReadFile(path); bytes.Equal(existing, text) { // an unreadable file counts as another one
			return nil
		}
	}
	_, err = fmt.Fprintf(out, "%s exists already and is left as it is. To renew it: pgrun schema > %[1]s\n", path)
	return err
}
