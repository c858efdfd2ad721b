// Starts the applications that stdin names, and prints what they see; see ../README.md.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

type application struct {
	name, topic string
	pause       time.Duration
	bootstrap   []string
}

var numbers = regexp.MustCompile(`[0-9]+`)

func kindOf(err error) string {
	var network net.Error
	switch code := errorCode(err); {
	case code != "":
		return code
	case errors.As(err, &network) && network.Timeout():
		return "timeout"
	// Chance decides whether a dial, a write or a read is the first to find a broker gone.
	case network != nil || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return "connection closed or refused"
	}
	return strings.ReplaceAll(numbers.ReplaceAllString(oneLine(err), "N"), ":", ",")
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }

func (app application) report(err error) {
	fmt.Printf("%s error %s: %s\n", app.name, kindOf(err), oneLine(err))
}

func (app application) reportSend(err error) {
	if err != nil {
		app.report(err)
	} else {
		fmt.Println(app.name, "progress")
	}
}

func (app application) progress(partition int32) { fmt.Println(app.name, "progress", partition) }

func main() {
	roles := map[string]func(application) error{"producer": produce, "consumer": consume, "copier": copyRecords}
	fmt.Println("ready")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		pauseMs, _ := strconv.Atoi(words[3])
		app := application{words[0], words[2], time.Duration(pauseMs) * time.Millisecond, strings.Split(words[4], ",")}
		go func() {
			for {
				app.report(roles[words[1]](app))
				time.Sleep(time.Second)
			}
		}()
	}
}
