package wire

import (
	"bytes"
	"errors"
	"testing"
)

func TestALongBodyCrossesInPieces(t *testing.T) {
	for _, size := range []int{1, chunkSize, chunkSize + 1, 3 * chunkSize, 5*MaxFrame + 7} {
		body := bytes.Repeat([]byte{0, 0xff, '"'}, size)[:size]
		var stream bytes.Buffer
		out, in := New[Reply, Request](nil, &stream), New[Request, Reply](&stream, nil)
		for _, frame := range (Reply{Ask: AskMeet, Body: body}).Frames() {
			if err := errors.Join(out.Send(Reply{Pong: true}), out.Send(frame)); err != nil {
				t.Fatal(err)
			}
		}
		var pieces Pieces
		var got Reply
		for got.Ask == "" {
			var err error
			if got, err = in.Receive(); err != nil {
				t.Fatal(err)
			}
			if err := pieces.Take(got.More, &got.Body); err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(got.Body, body) {
			t.Errorf("of %d bytes %d arrive", size, len(got.Body))
		}
	}
}

func TestABodyHasALimit(t *testing.T) {
	pieces, none := Pieces{Most: 10}, []byte(nil)
	if err := pieces.Take(make([]byte, 10), &none); err != nil {
		t.Fatal(err)
	}
	if err := pieces.Take(make([]byte, 1), &none); !errors.Is(err, ErrFrame) {
		t.Errorf("got %v", err)
	}
}
