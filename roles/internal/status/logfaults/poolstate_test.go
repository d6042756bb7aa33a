package logfaults

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestPoolSuspects(t *testing.T) {
	const failed = app + `"error_severity":"ERROR","state_code":`
	const missing = failed + `"42P01","message":"Relation »w« existiert nicht"`
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct{ log, want string }{
			"a missing table":   {repeat(missing, 9, 7, 1), "w[7]"},
			"a denied one":      {repeat(failed+`"42501","message":"permission denied for table w"`, 9, 7, 1), "w[7]"},
			"a typo":            {repeat(missing, 9, 8, 1), ""},
			"long ago":          {repeat(missing, 99, 70, 1), ""},
			"in a function":     {repeat(missing+`,"context":"SQL function"`, 9, 1, 1), ""},
			"the application's": {repeat(unique, 9, 1, 1), ""},
		} {
			_, o := newServer(c.log)
			o.Host.Groups = []string{"poolers"}
			got := ""
			for _, s := range ReadServer(t.Context(), o, true, nameFile).PoolSuspects {
				got += fmt.Sprint(s.Relation, s.PIDs)
			}
			if got != c.want {
				t.Errorf("%s: %q, want %q", name, got, c.want)
			}
		}
	})
}

func TestALostNotificationCountsWhileItsConnectionIsOpen(t *testing.T) {
	at := time.Now().Add(-time.Second)
	lines := []string{fmt.Sprint(at.Unix(), ".000000 lb1 pgbouncer[1]: S-0x5: shop/app@10.0.0.1:5000", lostNotification)}
	for name, c := range map[string]struct {
		open PooledServers
		want int
	}{"open": {PooledServers{"0x5": at.Add(-time.Minute)}, 1}, "replaced": {PooledServers{"0x5": at}, 0}, "closed": {}} {
		if got := listRefusals(lines, c.open); len(got) != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
