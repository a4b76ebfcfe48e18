[assembly: SuperviseClusters]
