PASS = echo $@ >>$(TARN_PREPARED)/runs; echo '    --- PASS: TestA/One (1s)'
.SILENT:

vm-images: ; echo $(IMAGES) >>$(TARN_PREPARED)/images
broken-tool: ; false
passes also: ; $(PASS)
fails: ; $(PASS); false
empty: ; echo '--- PASS: TestA (1s)'; echo PASS
edits: ; $(PASS); touch new.go
commits: ; $(PASS); git -c user.name=a -c user.email=a@example.com commit --allow-empty -m b
flaky: ; $(PASS); test ! -e $(TARN_PREPARED)/broken || { echo '    --- FAIL: TestA/Two (1s)'; false; }
k8s-programs: ;
settings: ; $(PASS); test -z '$(TARN_CACHES)$(SCENARIOS)$(filter -short,$(GOFLAGS))' && test '$(TARN_SEED)' -ge 0 && test '$(TARN_REQUIRE_KVM)' = 1
	! env | grep from-the-caller && test '$(TARN_IMAGE)' = trixie
cluster: ; echo broken | install -D /dev/stdin build/k8s/run/logs/etcd; false

held-%:
	echo $(TARN_VM_STATE) >$(TARN_PREPARED)/$@.state; pwd >$(TARN_PREPARED)/$@.tree
	until test -e $(TARN_PREPARED)/$@.released; do sleep 0.05; done; $(PASS)

# The pause is the piece's work, during which no other piece may start.
slow-%: ; echo start >>$(TARN_PREPARED)/runs; sleep 0.3; $(PASS)

# Like a guest, the child leaves the process group.
hangs: ; setsid bash guest & wait
