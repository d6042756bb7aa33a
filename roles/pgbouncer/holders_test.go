package pgbouncer

import "testing"

func TestHoldersAreCountedByApplication(t *testing.T) {
	counts := holderCounts{}
	counts.addClients(parseClients([]byte("user,state,addr,link,application_name\n" +
		"app,active,10.0.0.9,,web - 10.0.0.9:1\n" +
		"app,active,10.0.0.9,0x1,web - 10.0.0.9:2\napp,waiting,10.0.0.9,,web\napp,act")))
	if len(counts) != 1 {
		t.Fatal(counts)
	}
	for _, h := range counts {
		if h.Role != "app" || h.Application != "web" || h.Address != "10.0.0.9" || h.Count != 3 || h.Idle != 1 {
			t.Errorf("%+v", h)
		}
	}
}
