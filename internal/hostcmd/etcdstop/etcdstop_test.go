package etcdstop

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestOnlyALeaderTransfersAndOnlyToAVoterThatFollows(t *testing.T) {
	for leader, want := range map[string]string{"1": `{"targetID":"4"}`, "4": ""} {
		transfers := make(chan string, 4)
		mux := http.NewServeMux()
		server := httptest.NewServer(mux)
		mux.HandleFunc("/{id}/v3/maintenance/status", func(w http.ResponseWriter, r *http.Request) {
			if id := r.PathValue("id"); id != "3" { // that member is cut off
				fmt.Fprintf(w, `{"header":{"member_id":%q},"leader":%q}`, id, leader)
			}
		})
		mux.HandleFunc("/1/v3/cluster/member/list", func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"members":[{"ID":"1","clientURLs":["%[1]s/1"]},
				{"ID":"2","clientURLs":["%[1]s/2"],"isLearner":true},
				{"ID":"3","clientURLs":["%[1]s/3"]},{"ID":"4","clientURLs":["%[1]s/4"]}]}`, server.URL)
		})
		mux.HandleFunc("/1/v3/maintenance/transfer-leadership", func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			transfers <- string(body)
			fmt.Fprint(w, "{}")
		})
		err := client{http: server.Client(), own: server.URL + "/1"}.transferLeadership(t.Context())
		server.Close()
		close(transfers)
		if got := <-transfers; err != nil || got != want || len(transfers) > 0 {
			t.Errorf("with the leader %s: transferred %q, %v; want %q", leader, got, err, want)
		}
	}
}
