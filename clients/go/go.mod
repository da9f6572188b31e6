module election-agent.example/clients/go

go 1.27
