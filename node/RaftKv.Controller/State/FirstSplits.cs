namespace RaftKv.Controller;

/// <summary>The words for <see cref="ClusterSettings.IsFirstSplitAutomatic"/> in settings.</summary>
public static class FirstSplits
{
    public static string WordOf(bool isAutomatic) => isAutomatic ? "auto" : "manual";

    public static bool? TryParse(string word) => word switch
    {
        "auto" => true,
        "manual" => false,
        _ => null,
    };
}
