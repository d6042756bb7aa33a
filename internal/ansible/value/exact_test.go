package value

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
)

func TestExactKeepsEveryByte(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{bytesMark, "\xe9", "é", "\ufffd", "\xed\xb3\xa9", "{{ x }}", `"`, `\ufffd`, "QQ==", "\x00"}
	for range 1000 {
		text := ""
		for range random.IntN(5) {
			text += parts[random.IntN(len(parts))]
		}
		sent := Set(Map(), text, List(Text(text)))
		encoded, err := json.Marshal(Exact{sent})
		var got Exact
		if err != nil || json.Unmarshal(encoded, &got) != nil {
			t.Fatalf("%q: %s, %v", text, encoded, err)
		}
		if list := Get(got.Node, text); list == nil || list.Content[0].Value != text || IsTemplate(list.Content[0]) {
			t.Fatalf("%q arrives as %s", text, JSON(got.Node))
		}
		if Get(sent, text).Content[0].Value != text {
			t.Fatalf("%q was changed in place", text)
		}
	}
}
