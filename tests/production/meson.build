executable('library_worker', 'library_worker.c', dependencies: [election_dep, threads_dep])
