package openpgp

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp/armor"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

const (
	armorType  = "PGP PUBLIC KEY BLOCK"
	armorBegin = "-----BEGIN " + armorType + "-----"
	armorEnd   = "-----END " + armorType + "-----"
)

var (
	dataAfterEnd = regexp.MustCompile(`\n\s*[=-].*\n\s*\S`)
	fullLine     = regexp.MustCompile(`\S{64}`)
)

// decodeArmor returns the packets of a file that is binary, or consists of exactly one armoured block.
func decodeArmor(file []byte) ([]byte, error) {
	if !bytes.Contains(file, []byte(armorBegin)) {
		return file, nil
	}
	text := strings.TrimSpace(strings.ReplaceAll(string(file), "\r\n", "\n"))
	if err := checkOneBlock(text); err != nil {
		return nil, err
	}
	if head, body, found := strings.Cut(text, "\n\n"); found { // armor.Decode refuses long lines, which gpg accepts
		text = head + "\n\n" + fullLine.ReplaceAllString(body, "$0\n")
	}
	block, err := armor.Decode(strings.NewReader(text))
	if err != nil {
		return nil, errors.New("the armoured key has no empty line before its data")
	}
	data, err := io.ReadAll(block.Body)
	if err != nil {
		return nil, fmt.Errorf("cannot decode the armoured key: %w", err)
	}
	return data, nil
}

// checkOneBlock rejects what armor.Decode would skip and other parsers may read: the file may have been tampered with.
func checkOneBlock(text string) error {
	before, after, _ := strings.Cut(text, armorBegin)
	block, rest, found := strings.Cut(after, armorEnd)
	switch rest = strings.TrimSpace(rest); {
	case before != "", rest != "" && !strings.HasPrefix(rest, armorBegin):
		return errors.New("there is text outside the armoured key: remove it")
	case rest != "":
		return errors.New("it contains more than one armoured block: keep only one")
	case !found:
		return errors.New("the armoured key has no END line")
	case dataAfterEnd.MatchString(block):
		return errors.New("the armoured key has data after its checksum")
	}
	return nil
}
