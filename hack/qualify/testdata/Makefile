PASS = echo $@ >>$(TARN_PREPARED)/runs; echo '    --- PASS: TestA/One (1s)'
.SILENT:

vm-images: ; true
passes also: ; $(PASS)
fails: ; $(PASS); false
empty: ; echo '--- PASS: TestA (1s)'; echo PASS
edits: ; $(PASS); touch new.go
commits: ; $(PASS); git commit --allow-empty -m b
rebuilds: ; $(PASS); install -D /dev/null $(TARN_CACHE)/vm-bookworm-0123/root.ext4
settings: ; $(PASS); test -z '$(TARN_CACHES)$(SCENARIOS)$(filter -short,$(GOFLAGS))' && test '$(TARN_SEED)' -ge 0 && test '$(TARN_REQUIRE_KVM)' = 1

# Like a guest, the child leaves the process group.
hangs: ; setsid bash guest & wait
