package etcd

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestADropInThatPgrunDidNotWriteIsNamed(t *testing.T) {
	h := bareHost("3.5.16-4")
	foreign := dropInDir + "/zz.conf"
	h.Put(dropIn, "[Service]\n")
	h.Put(foreign, "[Service]\n")
	service := (&member{Role: &Role{}, view: &runner.View{}}).serviceSpec().Running()
	var published []string
	service.Foreign = func(place string) { published = append(published, place) }
	if _, err := service.Check(t.Context(), h); err != nil || !slices.Equal(published, []string{foreign}) {
		t.Errorf("told of %q, %v", published, err)
	}
}
