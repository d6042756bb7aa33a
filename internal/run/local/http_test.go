//go:build linux

package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/modules"
)

func echoHandler(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/redirect":
		http.Redirect(w, r, "/elsewhere", http.StatusFound)
	case "/large":
		_, _ = w.Write(bytes.Repeat([]byte("x"), 3<<20))
	case "/slow":
		<-r.Context().Done()
	default:
		body, _ := io.ReadAll(r.Body)
		user, password, _ := r.BasicAuth()
		w.Header().Set("X-Answer", "yes")
		w.WriteHeader(http.StatusTeapot)
		_, _ = fmt.Fprintf(w, "%s %s %s %s:%s", r.Method, r.Header.Get("X-Question"), body, user, password)
	}
}

func TestSend(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://127.0.0.1:1")
	ctx := context.Background()
	h, _ := newRootedHost(t)
	server := httptest.NewServer(http.HandlerFunc(echoHandler))
	defer server.Close()
	answer, err := h.Send(ctx, modules.Request{
		Method: "PATCH", URL: server.URL + "/config", Header: map[string]string{"X-Question": "q"}, Body: []byte("{}"), User: "u", Password: "p",
	})
	if err != nil || answer.Status != http.StatusTeapot || string(answer.Body) != "PATCH q {} u:p" || answer.Header["X-Answer"] != "yes" {
		t.Errorf("%+v, %v", answer, err)
	}
	if answer, err = h.Get(ctx, modules.Request{URL: server.URL + "/redirect"}); err != nil || answer.Status != http.StatusFound {
		t.Errorf("%+v, %v", answer, err)
	}
	if answer, err = h.Get(ctx, modules.Request{URL: server.URL + "/large"}); err != nil || len(answer.Body) != maxBody {
		t.Error(err)
	}
	tcp := strings.Replace(server.URL, "http:", "tcp:", 1)
	if answer, err = h.Get(ctx, modules.Request{URL: tcp}); err != nil || answer.Status != 0 {
		t.Errorf("%+v, %v", answer, err)
	}
	_, err = h.Get(ctx, modules.Request{URL: server.URL + "/slow", Deadline: 50 * time.Millisecond})
	if late := (*neterr.NoAnswerError)(nil); !errors.As(err, &late) ||
		err.Error() != "GET "+server.URL+"/slow: no response within 50ms" {
		t.Error(err)
	}
	if _, err = h.Get(ctx, modules.Request{Method: "DELETE", URL: server.URL}); err == nil {
		t.Error("a DELETE only looks")
	}
	server.Close()
	if _, err = h.Get(ctx, modules.Request{URL: server.URL}); err == nil || strings.Count(err.Error(), server.URL) != 1 {
		t.Error(err)
	}
}

func TestGetRefusesAnUnknownCertificate(t *testing.T) {
	h, _ := newRootedHost(t)
	secure := httptest.NewTLSServer(http.HandlerFunc(echoHandler))
	defer secure.Close()
	if _, err := h.Get(context.Background(), modules.Request{URL: secure.URL}); err == nil {
		t.Error("an unknown certificate is trusted")
	}
}

func TestAnnounce(t *testing.T) {
	h, _ := newRootedHost(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	addr := listener.Addr().String()
	must(t, listener.Close())
	for range 2 { // the port is free again
		stop, err := h.Announce(context.Background(), addr, "/pgrun", modules.TLS{}, func() []byte { return []byte(`{"data":false}`) })
		must(t, err)
		if answer, err := h.Get(context.Background(), modules.Request{URL: "http://" + addr + "/pgrun"}); err != nil || string(answer.Body) != `{"data":false}` {
			t.Errorf("%+v, %v", answer, err)
		}
		if answer, err := h.Get(context.Background(), modules.Request{URL: "http://" + addr + "/"}); err != nil || answer.Status != http.StatusNotFound {
			t.Errorf("%+v, %v", answer, err)
		}
		stop()
		stop()
	}
}

func TestReadsOfARoundShareAConnection(t *testing.T) {
	h, _ := newRootedHost(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.RemoteAddr)
	}))
	defer server.Close()
	ctx := rounds.Start(t.Context())
	from := func(method string) string {
		answer, err := h.Send(ctx, modules.Request{Method: method, URL: server.URL})
		must(t, err)
		return string(answer.Body)
	}
	first := from("GET")
	if from("GET") != first || from("PATCH") == first {
		t.Error("reads have to share a connection, and a change must have its own")
	}
	rounds.End(ctx)
	if from("GET") == first {
		t.Error("the connection outlives the round")
	}
}

func TestCachedResponseDoesNotHidePredictedOne(t *testing.T) {
	h, _ := newRootedHost(t)
	asked := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked++
		fmt.Fprint(w, asked)
	}))
	defer server.Close()
	ctx, preview := rounds.Start(t.Context()), checkmode.NewPreview(h)
	defer rounds.End(ctx)
	get := func(r modules.Reader, recall bool) string {
		answer, err := r.Get(ctx, modules.Request{URL: server.URL, Recall: recall})
		must(t, err)
		return string(answer.Body)
	}
	got := get(preview, true)
	preview.Foresee(modules.Foreseen{Answers: map[string][]byte{server.URL: []byte(" foreseen ")}})
	if got += get(preview, true) + get(h, true) + get(h, false); got != "1 foreseen 12" {
		t.Errorf("the answers are %q", got)
	}
}
