// Package cli groups the code that runs when an operator types a command. Nothing in it runs in the daemon.
// The flags and the tables of tarn itself are in cmd/tarn.
//
//   - client reaches the daemon or the pools of this host, and dispatch passes a command to the right hosts.
//   - setup is `tarn init`. demo, join, hasetup and hastatus are named after their commands.
//   - keybundle is `tarn keys save` and `tarn keys restore`, and keyexport is the file of `tarn keys export`.
//   - plugin is `kubectl tarn`. It runs commands in a pod through podexec, and shows the pages of ui.
//   - help has the texts that both programs share.
//
// A command that needs more than one call gets a package here. Work that needs a volume's lock belongs in the daemon's services.
package cli
