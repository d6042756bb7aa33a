package record

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

type sample struct {
	Name  string
	Lines []string
	Size  int64
}

type otherSample sample

func TestParseReturnsOnlyItsOwnType(t *testing.T) {
	want := sample{Name: "a\nb", Lines: []string{`"`}, Size: 1<<62 + 1}
	e := Event("db1", want)
	if got, ok := Parse[sample](e); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, ok)
	}
	if got, ok := Parse[otherSample](e); ok {
		t.Errorf("parsed as another type: %+v", got)
	}
	e.Record.Data = []byte(`{"Name": 1}`)
	if got, ok := Parse[sample](e); ok {
		t.Errorf("parsed a wrong field: %+v", got)
	}
}

func TestMapStringsKeepsFieldsAndNumbers(t *testing.T) {
	r := MapStrings(New(sample{Name: `a":\`, Lines: []string{"b", ""}, Size: 1<<62 + 1}), strings.ToUpper)
	want := []sample{{Name: `A":\`, Lines: []string{"B", ""}, Size: 1<<62 + 1}}
	if got := List[sample](runner.Status{Records: []runner.Record{r}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
	if r := MapStrings(runner.Record{Data: []byte(`{"a`)}, strings.ToUpper); r.Data != nil {
		t.Errorf("invalid data was kept: %s", r.Data)
	}
}
