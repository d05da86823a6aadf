// Package status decides what is wrong. [Host] is the state of a daemon as plain data, and [Host.Examine]
// applies all rules to it. The status page, the metrics, the events, tarn check and tarn ha status show
// the results, and have no such rules of their own. The package does no I/O.
//
// A new problem needs a [Reason], a rule, a row in test/problems, an alert and a line in docs/monitoring.md.
package status
