// Command screenshot reads an HTML page on stdin, and writes its picture to stdout as PNG.
package main

import (
	"context"
	"flag"
	"io"
	"log"
	"os"

	"github.com/pgrun/pgrun/integration/browser"
)

func main() {
	var w browser.Window
	flag.IntVar(&w.Width, "width", 1400, "in pixels")
	flag.IntVar(&w.Height, "height", 1000, "in pixels")
	flag.BoolVar(&w.IsDark, "dark", false, "dark mode")
	flag.Parse()
	page, err := io.ReadAll(os.Stdin)
	if err != nil {
		log.Fatal(err)
	}
	picture, err := w.TakeScreenshot(context.Background(), string(page))
	if err != nil {
		log.Fatal(err)
	}
	if _, err := os.Stdout.WriteString(picture); err != nil {
		log.Fatal(err)
	}
}
