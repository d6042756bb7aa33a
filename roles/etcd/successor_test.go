package etcd

import "testing"

func TestSuccessorAvoidsTheHostOfThePrimary(t *testing.T) {
	for _, c := range []struct{ primary, down, want string }{
		{primary: "db1", want: "db2"}, {primary: "db2", want: "db1"}, {primary: "db1", down: "db2", want: "db1"},
	} {
		s := threeHealthy("db3")
		o := newInventory("").Observer(t, "db3", Name, asMember(t, s, ""))
		if c.down != "" {
			s.Member(c.down).Up = false
		}
		now, err := newMember(New().(*Role), o.View).inspectCluster(t.Context(), o.Get)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := now.pickSuccessor(s.Member("db3").ID, c.primary); got.Name != c.want {
			t.Errorf("%+v: got %q", c, got.Name)
		}
	}
}
