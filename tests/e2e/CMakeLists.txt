# Stock Git against the server's process. These are small forms; the defaults of the programs are the full ones.

# Takes the arguments of repotxn_test(). A test gets the labels `e2e` and `e2e/<its folder>`.
function(repotxn_e2e name program)
  cmake_path(GET program PARENT_PATH subject)
  repotxn_test(EndToEnd.${name} ${program} --binary-dir ${PROJECT_BINARY_DIR} ${ARGN} LABELS e2e e2e/${subject})
endfunction()

set(chaos cluster/cluster_chaos --seed 1 --seconds 0 --lease 2)
if(REPOTXN_SANITIZE)
  # A lease must outlast a node's slowest step, which a sanitizer makes several times as long.
  list(APPEND chaos --lease 5 --patience 90)
endif()
# These three run apart, because their clients would starve each other's nodes.
repotxn_e2e(ClusterRecoversWithoutAnOperator ${chaos} --pace 3 LABELS slow PROCESSORS 2 TIMEOUT 900)
repotxn_e2e(ClusterOutlivesFaultsOfItsBucket ${chaos} --bucket --only bucket_outage,lost_replies,damaged_object
  LABELS slow PROCESSORS 2)
repotxn_e2e(ClusterOutlivesFaults cluster/cluster_faults
  --only restart_holder,trimmed_away,stop_owner,kill_etcd_leader,restore_etcd,repair_node,replace_node,members_race,drain_owner
  LABELS slow PROCESSORS 2)
repotxn_e2e(ClusterIsSetUpMovedAndRejoined cluster/cluster_identity LABELS slow)
repotxn_e2e(AcceptedLossIsWhatWasTold cluster/cluster_loss)
repotxn_e2e(SlowOrSecuredEtcdWorks cluster/cluster_etcd --only secure,etcd-1s)
repotxn_e2e(EtcdStaysWithinItsQuota cluster/cluster_space)
repotxn_e2e(ReaderServesWithoutVoting cluster/cluster_readers)
repotxn_e2e(FaultyOwnerHandsTheLogOver cluster/cluster_owner_fault)
repotxn_e2e(DamagedNodeRepairsItself cluster/cluster_damage --sweep bytes
  --only "clean.(delete.meta/CURRENT|flip.NODE|delete.*packed-refs)")
repotxn_e2e(WellFormedDamageLosesNoPush cluster/cluster_damage --sweep well-formed
  --only "owner.stopped.files.source.old-loose|lagging.stopped.reftable.fork.*lost-last")
repotxn_e2e(ReadsOnOtherNodesAreAsNewAsAsked cluster/cluster_reads --rounds 20 LABELS slow)
repotxn_e2e(AnyNodeAnswersAsTheOwnerDoes cluster/cluster_front)
repotxn_e2e(NodeWithOtherHooksTakesNoPush cluster/cluster_hooks)
repotxn_e2e(LagAndDryRunsAreShownOnAnyNode cluster/cluster_operator)
repotxn_e2e(WaitingWritesFindTheOwnerOrAreDropped cluster/cluster_waiting_writes LABELS slow)
repotxn_e2e(EventsAndPauseOutliveFailovers cluster/cluster_settings)
repotxn_e2e(NoFileOfAClusterKeepsAnExpungedSecret cluster/expunge)
repotxn_e2e(ForkNetworksAreReplicatedAndRestored cluster/fork_networks LABELS smoke)
repotxn_e2e(KillsOfTheOwnerLoseNothing cluster/cluster_kill LABELS campaign TIMEOUT 3600)
repotxn_e2e(ClusterIsUpgradedUnderPushes cluster/cluster_upgrade LABELS campaign TIMEOUT 7200)
repotxn_test(EndToEnd.HistoryCheckerFindsPlantedViolations cluster/cluster_history_test LABELS e2e e2e/cluster)
repotxn_test(EndToEnd.LinearizabilityCheckerAgreesWithBruteForce cluster/linearizability_test LABELS e2e e2e/cluster)

repotxn_e2e(BucketKeysStayInTheServer buckets/keys)
repotxn_e2e(BucketVerbsWorkOnServerAndStore buckets/verbs LABELS smoke)
repotxn_e2e(StoreOutgrowsItsDisk buckets/small_disk)
repotxn_e2e(ClusterWaitsForItsBucketOrSaysWhy buckets/cluster_waits LABELS slow)

repotxn_e2e(KillsLoseNothingAcknowledged recovery/kill_loop --kills 10 --acknowledged-min 20)
repotxn_e2e(FullDiskHasAWayOut recovery/full_disk --seeds 3 LABELS slow)
repotxn_e2e(DamageIsNamedAndDoesNotSpread recovery/damage_sweep --sweep bytes --stride 47)
repotxn_e2e(WellFormedDamageIsNamedAndEnds recovery/damage_sweep --sweep well-formed
  --only "stopped.(files.(source.missing-oldest|fork.packed-refs-lost-first)|reftable.source.*lost-last)")
repotxn_e2e(LostFileOfANetworkSpoilsNoBackup recovery/network_loss_sweep --stride 13)
repotxn_e2e(BackupsRestoreTheRecordedState recovery/backup_restore --only node --pushes 30 --restores 2 --kills 1)
repotxn_e2e(ClusterIsFoundedFromAFollowersBackup recovery/backup_restore --only cluster)
repotxn_e2e(LostServerIsRestoredFromItsBucket recovery/backup_restore --only bucket LABELS slow)

repotxn_e2e(NobodyFailsBesideHousekeeping housekeeping/housekeeping_soak --seconds 20 LABELS slow)
repotxn_e2e(KillsInsideHousekeepingLoseNothing housekeeping/housekeeping_kill --kills 8)
repotxn_e2e(UnattendedStoreComesToRest housekeeping/unattended_soak --seconds 6 --restarts 1 --retention 1 --pause-ms 400)

repotxn_e2e(BigHistoryRoundTrips git/big_history --commits 2000 --refs 1000 --files 1000)
repotxn_e2e(OwnHistoryRoundTrips git/own_history --source-dir ${PROJECT_SOURCE_DIR})
repotxn_e2e(ConcurrentClientsOnBranches git/branches --rounds 3 LABELS smoke)
repotxn_e2e(SettingsAndHooksActAsInGit git/differential)
repotxn_e2e(SmallAndCachedFetchesAgreeWithGit git/fetches)
repotxn_e2e(RandomHistoriesAgreeWithGit git/histories --seed 2 --seeds 2 --steps 6)
repotxn_e2e(OddObjectsAreJudgedAsByGit git/pushes --seed 1 --seeds 1 --sample 20)
repotxn_e2e(GitIsToldWhyAPushIsRefused git/clients)
repotxn_e2e(EveryWayInHasTheSameGuards git/guards)
repotxn_e2e(ContentRoutesAgreeWithGit git/content)
repotxn_e2e(PullRequestsNeedNoGitCommand git/pull_requests)
repotxn_e2e(PagesAddUpToGitsListings git/pages)
repotxn_e2e(MergesOutliveNoClientAndShowNoPath git/merges)
repotxn_e2e(AbortEndsAStalledDownload server/stalled_download)
repotxn_e2e(ReftablesAreServedAndMigrated git/reftable --clients 3 --rounds 6 --kills 2)

repotxn_e2e(ReadmeExampleWorksAsTyped server/first_use --source-dir ${PROJECT_SOURCE_DIR} LABELS smoke)
repotxn_e2e(HistoryBenchmarkReportsEveryRow server/history_benchmark LABELS slow)
repotxn_e2e(TlsWorksDirectlyAndThroughNginx server/network)
if(NOT REPOTXN_SANITIZE)
  # A sanitizer has a pthread_create of its own, which must be loaded first.
  repotxn_e2e(ServerOutlivesItsLimitOnTasks server/task_limits --stride 3 LABELS slow)
else()
  repotxn_test_files(server/task_limits)
endif()
repotxn_e2e(LongCommandsCanBeInterrupted server/long_commands)
repotxn_e2e(StatusPageAndAbortsWork server/status_page)
repotxn_e2e(AnswersDependOnNoCachePageOrSize git/stable_answers)
repotxn_e2e(ForceAndMirrorPushesAreUndone server/undo_pushes)
repotxn_e2e(RepositoriesLiveAndDieByCurlAndCommand server/repository_life)
repotxn_e2e(SitesAreImportedAndExported server/import_export)
