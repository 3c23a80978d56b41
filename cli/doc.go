// Package cli contains the code shared by all commands that talk to a broker: how they
// connect, using the same properties as Kafka's own clients, how they report errors, and
// how they print text that other people wrote.
//
// The subpackage kafka contains Kafka's command line tools. All code here runs on the
// goroutine of the command; each command is a separate process.
package cli
