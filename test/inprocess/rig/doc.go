// Package rig runs a whole controller on the fake storage host of package storage, for the tests of
// the controller's parts. Env holds the host and the service, and its Must and Want methods fail
// the test on an error or a difference. The functions build requests.
//
// The rig has no gRPC server and no node: see package inprocess for those. A helper that only one
// package uses belongs in that package.
package rig
